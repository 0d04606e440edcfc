---
- name: Install the packages
  ansible.builtin.import_tasks: install.yml

- name: Check the pg_hba rules
  ansible.builtin.import_tasks: rules.yml

- name: Prepare the archive
  ansible.builtin.import_tasks: archive.yml
  when: matriarch_backup_directory | length > 0

- name: Write the files
  ansible.builtin.import_tasks: files.yml

# The order is that of docs/tasks/passwords.md: files, reload, roles, reload. A new member starts last, because it needs the new
# passwords and its line in the leader's pg_hba.conf.
- name: Configure the agent
  ansible.builtin.import_tasks: configure.yml

- name: Let commands on the control node find the cluster
  ansible.builtin.import_tasks: operator.yml

- name: Give the roles their passwords, on the primary
  ansible.builtin.script: set-passwords.sh {{ matriarch_address }}
  register: member_roles
  changed_when: member_roles.stdout | trim | length > 0

- name: Reload the agent again, so that a standby uses the new password
  ansible.builtin.command: systemctl try-reload-or-restart matriarch # noqa: command-instead-of-module
  changed_when: true
  when: ansible_play_hosts | map('extract', hostvars, 'member_roles') | select('changed') | list | length > 0

- name: Start the agent
  ansible.builtin.systemd:
    name: matriarch
    state: started
    enabled: true
  register: member_start

- name: Wait until all members are healthy
  ansible.builtin.command: "{{ matriarch_wait }} {{ matriarch_member_hosts | map('quote') | join(' ') }}"
  run_once: true # noqa: run-once[task]
  changed_when: false

- name: Find the order in which the agents are upgraded
  ansible.builtin.import_tasks: order.yml

# Before a switchover, in which the hooks log in.
- name: Create pgbouncer's role
  ansible.builtin.include_role:
    name: matriarch.postgresql.pgbouncer
    tasks_from: logins
  when: matriarch_pgbouncer | bool
