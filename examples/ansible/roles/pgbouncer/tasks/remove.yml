---
- name: Stop pgbouncer
  ansible.builtin.systemd:
    name: pgbouncer
    state: stopped
    enabled: false
  register: pgbouncer_stop

- name: Delete pgbouncer's password and key
  ansible.builtin.file:
    path: /etc/pgbouncer/{{ item }}
    state: absent
  loop: [userlist.txt, server.key]
