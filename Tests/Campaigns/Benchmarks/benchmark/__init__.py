"""`Tests/run.sh benchmark`. ../README.md describes the method."""
