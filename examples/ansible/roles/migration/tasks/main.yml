---
- name: Load the variables that describe the member's file
  ansible.builtin.include_vars: "{{ role_path }}/../member/vars/main.yml"

- name: Note whether the member has yet to finish the migration
  ansible.builtin.set_fact:
    migration_is_pending: >-
      {{ prepare_was_migrating or matriarch_present_file | matriarch.postgresql.store_section(matriarch_store_plugin) != migration_section }}

- name: Refuse a cluster that cannot migrate
  ansible.builtin.fail:
    msg: A migration requires a running cluster, and a configuration file on each member. Start the agents first.
  when: not migration_running or not matriarch_present_file | matriarch.postgresql.store_section(matriarch_store_plugin)

- name: Migrate
  when: matriarch_member_hosts | map('extract', hostvars, 'migration_is_pending') | select | list | length > 0 and not ansible_check_mode
  block:
    - name: Move the cluster
      ansible.builtin.import_tasks: move.yml

    - name: Leave the old store
      ansible.builtin.import_tasks: leave.yml

- name: Record the new store
  ansible.builtin.include_role:
    name: matriarch.postgresql.prepare
    tasks_from: record
  vars:
    prepare_is_migrating: false

- name: Let commands on the control node find the cluster in the new store
  ansible.builtin.include_role:
    name: matriarch.postgresql.member
    tasks_from: operator

- name: Delete the copies of the files
  ansible.builtin.file:
    path: "{{ migration_directory }}"
    state: absent

- name: Show the result
  ansible.builtin.debug:
    msg: >-
      {{ ['The cluster uses ' ~ migration_section | first ~ ', which the files of all members name.']
         + (["The old store's keys are removed. Its servers are still running."] if has_cleared | bool else [])
         + matriarch_member_hosts | difference(migration_running) | matriarch.postgresql.each_in('The agent of {} is stopped, and can be started.') }}
  vars:
    has_cleared: "{{ matriarch_member_hosts | map('extract', hostvars, 'migration_clear') | select('changed') | list | length > 0 }}"
  run_once: true # noqa: run-once[task]
  when: not ansible_check_mode
