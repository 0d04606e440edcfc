---
galaxy_info:
  author: The Matriarch authors
  description: Installs Matriarch from a signed repository or from a file.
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
