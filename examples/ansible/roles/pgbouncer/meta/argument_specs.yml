---
argument_specs:
  main:
    short_description: Runs pgbouncer in front of HAProxy, and holds its clients during planned work.
    description: Its variables are those of the role matriarch.postgresql.matriarch.
    options: {}
