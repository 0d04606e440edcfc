---
- name: Look up the user postgres
  ansible.builtin.getent:
    database: passwd
    key: postgres
    fail_key: false

# Debian would choose the next free number, but a shared archive requires the same one on all members.
- name: Create the user postgres with a fixed number
  when: not ansible_facts.getent_passwd.postgres
  block:
    - name: Create the group
      ansible.builtin.group:
        name: postgres
        gid: "{{ matriarch_postgres_uid }}"

    - name: Create the user
      ansible.builtin.user:
        name: postgres
        uid: "{{ matriarch_postgres_uid }}"
        group: postgres
        comment: PostgreSQL administrator
        home: /var/lib/postgresql
        create_home: false
        shell: /bin/bash
        system: true
