---
- name: Install pgbouncer's own password
  ansible.builtin.copy:
    content: |
      "matriarch_pooler" "{{ matriarch_secret | replace('"', '""') }}"
    dest: /etc/pgbouncer/userlist.txt
    owner: postgres
    mode: "0600"
  vars:
    item: pooler
  no_log: true
  diff: false

- name: Reload pgbouncer if its password has changed
  ansible.builtin.script: "{{ role_path | quote }}/../member/files/reload.sh /var/lib/misc/matriarch-pgbouncer-reloaded pgbouncer"
  register: pgbouncer_password
  changed_when: pgbouncer_password.stdout | trim | length > 0
