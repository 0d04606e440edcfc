---
galaxy_info:
  author: The Matriarch authors
  description: Moves the cluster to the store of the inventory, and rewrites the members' files.
  license: Apache-2.0
  min_ansible_version: "2.14"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
dependencies:
  - role: matriarch.postgresql.matriarch
