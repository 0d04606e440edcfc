---
- name: Find the leader
  ansible.builtin.import_tasks: leader.yml

- name: Sort the members into the leader and the standbys
  ansible.builtin.group_by:
    key: member_{{ 'leads' if inventory_hostname == matriarch_leader else 'follows' }}
  changed_when: false
