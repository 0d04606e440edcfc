---
galaxy_info:
  author: The Matriarch authors
  description: Defines and validates the variables that all roles of the collection share.
  license: Apache-2.0
  min_ansible_version: "2.14"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
    - name: Ubuntu
      versions: [jammy, noble]
    - name: EL
      versions: ["9"]
