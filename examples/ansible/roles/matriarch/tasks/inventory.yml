---
- name: Refuse an inventory without members or without a package
  ansible.builtin.assert:
    that:
      - matriarch_member_hosts | length > 0
      - (matriarch_repository | length > 0) != (matriarch_package_file | length > 0)
    fail_msg: List the members in the group matriarch_members, and set either matriarch_repository or matriarch_package_file.
    quiet: true

- name: Refuse to work on a part of the cluster
  ansible.builtin.assert:
    that: (matriarch_member_hosts + matriarch_store_hosts) | difference(ansible_play_hosts) | length == 0
    fail_msg: The playbook needs all members and all servers of the store. Run it without --limit.
    quiet: true

# A standby that sorts text differently from its primary gives wrong answers from its indexes.
- name: Refuse members with different releases
  ansible.builtin.assert:
    that: matriarch_member_hosts | map('extract', hostvars, ['ansible_facts', 'distribution_major_version']) | unique | list | length == 1
    fail_msg: All members must run the same release of their system, because PostgreSQL's version and the collations depend on it.
    quiet: true
