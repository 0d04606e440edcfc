---
# Applies only the settings, parameters, pg_hba rules, roles and databases of the inventory to a running cluster.
- name: Check the inventory and the hosts
  hosts: matriarch_*
  become: true
  gather_facts: false
  any_errors_fatal: true
  vars: &connection
    ansible_pipelining: true
  roles:
    - role: matriarch.postgresql.prepare
      vars: { prepare_for: settings }

- name: Apply the settings
  hosts: matriarch_members
  become: true
  gather_facts: false
  any_errors_fatal: true
  vars: *connection
  tasks:
    - name: Check the pg_hba rules
      ansible.builtin.import_role:
        name: matriarch.postgresql.member
        tasks_from: rules

    - name: Prepare a new archive
      ansible.builtin.include_role:
        name: matriarch.postgresql.member
        tasks_from: archive
      when: matriarch_backup_directory not in ['', matriarch_present_file.wal_archive.directory | default('')]

    - name: Configure the agent
      ansible.builtin.import_role:
        name: matriarch.postgresql.member
        tasks_from: configure

    - name: Apply the cluster's settings
      ansible.builtin.import_role:
        name: matriarch.postgresql.cluster
        tasks_from: apply

    - name: Report the result
      ansible.builtin.import_role:
        name: matriarch.postgresql.cluster
        tasks_from: report
