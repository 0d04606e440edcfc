---
galaxy_info:
  author: The Matriarch authors
  description: Moves a virtual address to a host whose proxies are running.
  license: Apache-2.0
  min_ansible_version: "2.14"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
dependencies:
  - role: matriarch.postgresql.matriarch
