---
# Creates the cluster of the inventory, or brings it into line with the inventory.
# The pattern "!all" selects no host, without the warning that a group does not exist.
- name: Check the inventory and the hosts
  hosts: matriarch_*
  become: true
  gather_facts: false
  any_errors_fatal: true
  vars: &connection
    ansible_pipelining: true
  roles:
    - matriarch.postgresql.prepare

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

- name: Remove members
  hosts: "{{ groups.matriarch_removed | default([]) or '!all' }}"
  become: true
  gather_facts: false
  any_errors_fatal: true
  serial: 1
  vars: *connection
  tasks:
    - name: Take the member out of service
      ansible.builtin.import_role:
        name: matriarch.postgresql.member
        tasks_from: remove

# A host gives up the virtual address before it loses its access.
- name: Stop keepalived where it is no longer wanted
  hosts: "{{ groups.prepare_loses_keepalived | default([]) or '!all' }}"
  become: true
  gather_facts: false
  any_errors_fatal: true
  vars: *connection
  tasks:
    - name: Stop keepalived
      ansible.builtin.import_role:
        name: matriarch.postgresql.keepalived
        tasks_from: remove

# Before the members, whose scripts call it.
- name: Set up pgbouncer
  hosts: &poolers "{{ groups.prepare_runs_pgbouncer | default([]) or '!all' }}"
  become: true
  gather_facts: false
  any_errors_fatal: true
  vars: *connection
  roles:
    - matriarch.postgresql.pgbouncer

- name: Set up the members
  hosts: matriarch_members
  become: true
  gather_facts: false
  any_errors_fatal: true
  vars: *connection
  roles:
    - matriarch.postgresql.member

- name: Give pgbouncer the password that its role has now
  hosts: *poolers
  become: true
  gather_facts: false
  any_errors_fatal: true
  vars: *connection
  tasks:
    - name: Install the password
      ansible.builtin.import_role:
        name: matriarch.postgresql.pgbouncer
        tasks_from: password

- name: Upgrade the agents that run an older program than the installed one, the leader last
  hosts: "{{ groups.member_follows | default([]) + groups.member_leads | default([]) or '!all' }}"
  become: true
  gather_facts: false
  any_errors_fatal: true
  serial: 1
  vars: *connection
  tasks:
    - name: Upgrade the agent
      ansible.builtin.import_role:
        name: matriarch.postgresql.member
        tasks_from: upgrade

# Before a switchover, so that HAProxy knows a new member that becomes the leader.
- name: Set up HAProxy
  hosts: "{{ groups.matriarch_haproxy | default([]) or '!all' }}"
  become: true
  gather_facts: false
  any_errors_fatal: true
  force_handlers: true
  vars: *connection
  roles:
    - matriarch.postgresql.haproxy

- name: Set up the virtual address
  hosts: "{{ groups.prepare_runs_keepalived | default([]) or '!all' }}"
  become: true
  gather_facts: false
  any_errors_fatal: true
  vars: *connection
  roles:
    - matriarch.postgresql.keepalived

# After keepalived has stopped tracking it.
- name: Stop pgbouncer where it is no longer wanted
  hosts: "{{ groups.prepare_loses_pgbouncer | default([]) or '!all' }}"
  become: true
  gather_facts: false
  any_errors_fatal: true
  vars: *connection
  tasks:
    - name: Stop pgbouncer
      ansible.builtin.import_role:
        name: matriarch.postgresql.pgbouncer
        tasks_from: remove

- name: Apply the cluster's settings and check the result
  hosts: matriarch_members
  become: true
  gather_facts: false
  any_errors_fatal: true
  vars: *connection
  roles:
    - matriarch.postgresql.cluster
