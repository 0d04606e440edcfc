---
- name: Let pgbouncer look up the roles' passwords, on the primary
  ansible.builtin.script: logins.sh {{ matriarch_address }}
  register: pgbouncer_logins
  changed_when: pgbouncer_logins.stdout | trim | length > 0
