---
argument_specs:
  main:
    short_description: Installs Matriarch from a signed repository or from a file.
    description: Its variables are those of the role matriarch.postgresql.matriarch.
    options: {}
