---
galaxy_info:
  author: The Matriarch authors
  description: Creates the roles, databases and extensions of the inventory, and never drops one.
  license: Apache-2.0
  min_ansible_version: "2.14"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
dependencies:
  - role: matriarch.postgresql.matriarch
