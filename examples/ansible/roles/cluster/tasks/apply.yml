---
- name: Bring the cluster into line with the inventory
  run_once: true # noqa: run-once[task]
  block:
    - name: Read the dynamic configuration
      ansible.builtin.command: "{{ matriarch_command }} show-config --format json"
      register: cluster_configuration
      check_mode: false
      changed_when: false

    - name: Change the dynamic configuration
      ansible.builtin.command:
        cmd: "{{ matriarch_command }} edit-config --apply - {{ '--dry-run' if ansible_check_mode else '--force' }}"
        stdin: "{{ cluster_patch | to_nice_yaml }}"
      register: cluster_edit
      check_mode: false
      changed_when: cluster_edit.stdout != 'Not changed'

    - name: Show the changes # noqa: no-handler
      ansible.builtin.debug:
        msg: "{{ cluster_edit.stdout_lines + cluster_edit.stderr_lines }}"
      when: cluster_edit is changed

    # A member reports a pending restart only after it has read the change, which takes at most loop_wait.
    - name: Let the members apply the changes
      ansible.builtin.wait_for:
        timeout: "{{ cluster_current.loop_wait | default(10) | int + 1 }}"
      when: not ansible_check_mode and (cluster_edit is changed or reloaded | length > 0)
      vars:
        reloaded: "{{ ansible_play_hosts | map('extract', hostvars) | selectattr('prepare_was_member') | selectattr('member_reload', 'changed') | list }}"

# Before a restart. Only new rules of the inventory have been tried, and not those of edit-config or of a file that a rule names.
- name: Check that PostgreSQL accepts the pg_hba rules
  ansible.builtin.script: check-rules.sh
  changed_when: false

- name: Finish the changes
  run_once: true # noqa: run-once[task]
  block:
    - name: List the members
      ansible.builtin.command: "{{ matriarch_command }} list --format json"
      register: cluster_list
      check_mode: false
      changed_when: false

    - name: Remove the missing members that the inventory no longer lists
      ansible.builtin.command: "{{ matriarch_command }} remove-member {{ item | quote }}"
      loop: "{{ cluster_rows[0]['Missing members'] | default([]) | map(attribute='name') | reject('in', matriarch_member_hosts) | list }}"
      register: cluster_removed
      changed_when: true

    - name: Restart PostgreSQL where a parameter requires it
      ansible.builtin.command: "{{ matriarch_command }} restart --pending --switchover --force"
      register: cluster_restart
      changed_when: true
      when: cluster_rows | map(attribute='Pending restart', default='') | select | list | length > 0

    - name: Wait until the cluster is healthy
      ansible.builtin.command: "{{ matriarch_wait }}"
      changed_when: false

# After the restart, because an extension may need shared_preload_libraries.
- name: Create the roles and databases
  ansible.builtin.include_role:
    name: matriarch.postgresql.databases
  when: (matriarch_roles + matriarch_databases) | length > 0

- name: Prepare the new databases for pgbouncer
  ansible.builtin.include_role:
    name: matriarch.postgresql.pgbouncer
    tasks_from: logins
  when: matriarch_pgbouncer | bool
