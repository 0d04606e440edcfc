---
argument_specs:
  main:
    short_description: Moves a virtual address to a host whose proxies are running.
    description: Its variables are those of the role matriarch.postgresql.matriarch.
    options: {}
