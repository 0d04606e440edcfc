---
- name: List the members, to find the leader
  ansible.builtin.command: "{{ matriarch_command }} list --format json"
  run_once: true # noqa: run-once[task]
  register: member_list
  check_mode: false
  changed_when: false
