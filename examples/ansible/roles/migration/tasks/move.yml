---
- name: Create the directory for the migration's files
  ansible.builtin.file:
    path: "{{ migration_directory }}"
    state: directory
    owner: postgres
    mode: "0700"

- name: Keep a copy of the old file and its passwords, with which the old keys are removed
  ansible.builtin.script: keep-old.sh {{ migration_directory }}
  changed_when: true
  when: migration_is_pending and not prepare_was_migrating

- name: Put the new store's passwords beside it
  ansible.builtin.copy:
    content: "{{ matriarch_secret }}\n"
    dest: "{{ migration_directory }}/new.{{ item }}"
    owner: postgres
    mode: "0600"
  loop: "{{ migration_secrets }}"
  no_log: true
  diff: false

- name: Put the new store's section beside it
  ansible.builtin.copy:
    content: "{{ migration_staged_section | to_nice_yaml(sort_keys=false) }}"
    dest: "{{ migration_directory }}/new.yml"
    owner: postgres
    mode: "0600"

# If the agents are still carrying out an interrupted run's migration, the command waits for them.
- name: Check that every member can migrate
  ansible.builtin.command: "{{ migration_command }} --dry-run"
  delegate_to: "{{ migration_running | first }}"
  run_once: true # noqa: run-once[task]
  register: migration_trial
  changed_when: false
  failed_when: migration_trial.rc != 0 and 'already uses that store' not in migration_trial.stderr

# From now on, no playbook may write the old store into a member's file.
- name: Record that the migration has begun
  ansible.builtin.include_role:
    name: matriarch.postgresql.prepare
    tasks_from: record
  vars:
    prepare_is_migrating: true

- name: Move the cluster to the new store
  ansible.builtin.command: "{{ migration_command }} --force"
  delegate_to: "{{ migration_running | first }}"
  run_once: true # noqa: run-once[task]
  changed_when: true
  when: "'dry run: nothing was changed' in migration_trial.stdout"
