---
argument_specs:
  main:
    short_description: Creates the roles, databases and extensions of the inventory, and never drops one.
    description: Its variables are those of the role matriarch.postgresql.matriarch.
    options: {}
