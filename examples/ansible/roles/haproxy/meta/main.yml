---
galaxy_info:
  author: The Matriarch authors
  description: Sets up HAProxy in front of the members.
  license: Apache-2.0
  min_ansible_version: "2.14"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
dependencies:
  - role: matriarch.postgresql.matriarch
