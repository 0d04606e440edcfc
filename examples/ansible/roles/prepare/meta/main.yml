---
galaxy_info:
  author: The Matriarch authors
  description: Checks the inventory and the hosts, and creates the passwords and certificates.
  license: Apache-2.0
  min_ansible_version: "2.14"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
dependencies:
  - role: matriarch.postgresql.matriarch
