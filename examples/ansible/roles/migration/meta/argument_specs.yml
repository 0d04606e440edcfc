---
argument_specs:
  main:
    short_description: Moves the cluster to the store of the inventory, and rewrites the members' files.
    description: Its variables are those of the role matriarch.postgresql.matriarch.
    options: {}
