---
# Replaces Patroni with Matriarch in a running cluster. The members keep their configuration files and their data.
- name: Install Matriarch beside Patroni
  hosts: matriarch_members
  become: true
  gather_facts: false
  any_errors_fatal: true
  vars: &connection
    ansible_pipelining: true
  roles:
    - matriarch.postgresql.patroni

- name: Replace Patroni on one member after another, the leader last
  # In the order of the inventory. That of patroni_standbys is a matter of chance.
  hosts: >-
    {{ groups.matriarch_members | default([]) | select('in', groups.patroni_standbys | default([])) | list
       + groups.patroni_leader | default([]) or '!all' }}
  become: true
  gather_facts: false
  any_errors_fatal: true
  serial: 1
  vars: *connection
  tasks:
    - name: Replace Patroni
      ansible.builtin.import_role:
        name: matriarch.postgresql.patroni
        tasks_from: replace
