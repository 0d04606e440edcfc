---
- name: Create the directories of the user postgres
  ansible.builtin.file:
    path: "{{ item }}"
    state: directory
    owner: postgres
    group: postgres
    mode: "0700"
  loop:
    - /etc/matriarch/secrets
    - "{{ matriarch_data_directory }}"
    - "{{ matriarch_data_directory }}.matriarch"

- name: Install the passwords
  ansible.builtin.copy:
    content: "{{ matriarch_secret }}\n"
    dest: /etc/matriarch/secrets/{{ item }}
    owner: postgres
    group: postgres
    mode: "0600"
  loop: "{{ member_secrets }}"
  register: member_passwords
  no_log: true
  diff: false

- name: Install the member's key and certificates
  ansible.builtin.copy:
    src: "{{ matriarch_tls_directory }}/{{ item.source }}"
    dest: /etc/matriarch/{{ item.name }}
    owner: postgres
    group: postgres
    mode: "0600"
  loop:
    - { name: ca.crt, source: ca.crt }
    - { name: member.key, source: "{{ inventory_hostname }}.key" }
    - { name: member.crt, source: "{{ inventory_hostname }}.crt" }
  register: member_certificates
  diff: false

- name: Install the scripts for pgbouncer
  ansible.builtin.include_role:
    name: matriarch.postgresql.pgbouncer
    tasks_from: hooks
  when: matriarch_pgbouncer | bool
