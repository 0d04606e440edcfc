---
- name: Check the names in the inventory
  ansible.builtin.import_tasks: names.yml

- name: Check the systems
  ansible.builtin.import_role:
    name: matriarch.postgresql.matriarch
    tasks_from: supported

- name: Note the host's address and the roles that are new to it
  ansible.builtin.set_fact:
    prepare_address: "{{ matriarch_address }}"
    prepare_new_roles: "{{ prepare_roles | difference(prepare_record.roles | default([])) }}"
    prepare_was_member: "{{ 'matriarch_members' in prepare_record.roles | default([]) }}"
    prepare_commits_locally: >-
      {{ [matriarch_parameters | default({}), matriarch_dynamic_settings, matriarch_settings] | to_json
         is search('"synchronous_commit": "?(local|off|false|no|0)', ignorecase=true) }}
    prepare_was_slow: "{{ prepare_record | length > 0 and not prepare_record.fast_failover | default(false) }}"

- name: Refuse what cannot be applied
  ansible.builtin.import_tasks: checks.yml

- name: Create the passwords and certificates
  ansible.builtin.import_tasks: credentials.yml

- name: Create the directory for local facts
  ansible.builtin.file:
    path: /etc/ansible/facts.d
    state: directory
    mode: "0755"
  when: prepare_new_roles | length > 0

# Before anything is installed, so that a run that was interrupted can be repeated.
- name: Record that the host belongs to this cluster
  ansible.builtin.copy:
    dest: /etc/ansible/facts.d/matriarch.fact
    content: "{{ record | to_nice_json }}\n"
    mode: "0644"
  vars:
    record:
      roles: "{{ prepare_record.roles | default([]) + prepare_new_roles }}"
      permanent: "{{ prepare_permanent }}"
      credentials: "{{ prepare_credentials_id }}"
      fast_failover: "{{ matriarch_is_fast | bool }}"
  when: prepare_new_roles | length > 0 or prepare_record | length > 0 and prepare_was_slow == matriarch_is_fast | bool
