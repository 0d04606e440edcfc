---
galaxy_info:
  author: The Matriarch authors
  description: Runs pgbouncer in front of HAProxy, and holds its clients during planned work.
  license: Apache-2.0
  min_ansible_version: "2.14"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
dependencies:
  - role: matriarch.postgresql.matriarch
