---
- name: Install the script that pauses and resumes pgbouncer
  ansible.builtin.copy:
    src: pgbouncer.py
    dest: /usr/local/lib/matriarch/
    directory_mode: "0755"
    mode: "0755"
  diff: false

- name: Install the script's password
  ansible.builtin.copy:
    content: |
      *:*:*:matriarch_pooler:{{ matriarch_secret | replace(backslash, backslash * 2) | replace(':', backslash ~ ':') }}
    dest: /etc/matriarch/secrets/pooler.pgpass
    owner: postgres
    group: postgres
    mode: "0600"
  vars:
    item: pooler
    backslash: \
  no_log: true
  diff: false

- name: Write the command that the agent calls
  ansible.builtin.template:
    src: pooler.j2
    dest: /usr/local/lib/matriarch/pooler
    mode: "0755"
