---
- name: Stop pgbouncer
  ansible.builtin.systemd:
    name: pgbouncer
    state: stopped
    enabled: false
  register: pgbouncer_stop
