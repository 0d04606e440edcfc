---
galaxy_info:
  author: The Matriarch authors
  description: Replaces Patroni with Matriarch on a member of a running cluster.
  license: Apache-2.0
  min_ansible_version: "2.14"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
    - name: Ubuntu
      versions: [jammy, noble]
    - name: EL
      versions: ["9"]
dependencies:
  - role: matriarch.postgresql.matriarch
