---
- name: Stop keepalived
  ansible.builtin.systemd:
    name: keepalived
    state: stopped
    enabled: false
  register: keepalived_stop
