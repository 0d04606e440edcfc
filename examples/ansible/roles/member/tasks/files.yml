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
  loop: "{{ (member_generated_secrets + matriarch_secrets | reject('eq', 'etcd_root') | list) | unique }}"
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
  diff: false

- name: Write the configuration file
  ansible.builtin.copy:
    content: |
      # Written by the Ansible collection matriarch.postgresql, which overwrites changes.
      {{ lookup('ansible.builtin.template', 'matriarch.yml.j2') | from_yaml | combine(matriarch_settings, recursive=true)
         | to_nice_yaml(indent=2, sort_keys=false) }}
    dest: "{{ matriarch_file }}"
    owner: postgres
    group: postgres
    mode: "0600"
    validate: matriarch validate %s
  vars:
    item: store
