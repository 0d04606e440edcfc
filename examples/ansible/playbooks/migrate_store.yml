---
# Moves a running cluster to the store of the inventory. A run that was interrupted can be repeated.
- name: Check the inventory and the hosts
  hosts: matriarch_*
  become: true
  gather_facts: false
  any_errors_fatal: true
  vars: &connection
    ansible_pipelining: true
  roles:
    - role: matriarch.postgresql.prepare
      vars: { prepare_for: migrate_store }

- name: Set up the store
  hosts: &store "{{ groups.matriarch_zookeeper | default([]) + groups.matriarch_etcd | default([]) or '!all' }}"
  become: true
  gather_facts: false
  any_errors_fatal: true
  vars: *connection
  roles:
    - matriarch.postgresql.store

- name: Restart the store's servers whose files have changed
  hosts: *store
  become: true
  gather_facts: false
  any_errors_fatal: true
  serial: 1
  vars: *connection
  tasks:
    - name: Restart the server
      ansible.builtin.import_role:
        name: matriarch.postgresql.store
        tasks_from: restart

- name: Migrate the cluster
  hosts: matriarch_members
  become: true
  gather_facts: false
  any_errors_fatal: true
  vars: *connection
  roles:
    - matriarch.postgresql.migration
