"""Reads the production profile for the soak and the audit. README.md describes it."""

import json
import pathlib

HERE = pathlib.Path(__file__).resolve().parent


def files(**places):
    """The names and texts of a member's copy. Each argument replaces a placeholder: `data` replaces @DATA@."""
    texts = {path.name: path.read_text() for path in HERE.iterdir() if path.suffix in (".conf", ".json", ".sh", ".sql")}
    for word, place in places.items():
        texts = {name: text.replace(f"@{word.upper()}@", str(place)) for name, text in texts.items()}
    return texts


def settings(directory):
    """What is merged into the configuration file of the member whose copy is in this directory."""
    return json.loads(files(profile=directory)["member.json"])


def audit_options(directory):
    """The options with which audit.py reads the repository."""
    script = f"{directory}/profile.sh"
    return ["--restore-command", f"{script} fetch %f %p", "--backup-command", f"{script} restore %d %d.spaces"]
