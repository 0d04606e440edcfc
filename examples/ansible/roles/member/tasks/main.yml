---
- name: Install the packages
  ansible.builtin.import_tasks: install.yml

- name: Prepare the archive
  ansible.builtin.import_tasks: archive.yml
  when: matriarch_backup_directory | length > 0

- name: Write the files
  ansible.builtin.import_tasks: files.yml

# The order is that of docs/tasks/passwords.md: files, reload, roles, reload. A new member starts last, because it needs the new
# passwords and its line in the leader's pg_hba.conf.
- name: Reload the agent if its files have changed
  ansible.builtin.script: reload.sh {{ member_stamp }}
  register: member_reload
  changed_when: member_reload.stdout | trim | length > 0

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

- name: Wait until all members are healthy
  ansible.builtin.command: "{{ matriarch_wait }} {{ matriarch_member_hosts | map('quote') | join(' ') }}"
  run_once: true # noqa: run-once[task]
  changed_when: false
