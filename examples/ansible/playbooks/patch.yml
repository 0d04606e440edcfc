---
# Installs the inventory's Matriarch and the newest minor release of PostgreSQL, and replaces the programs that are outdated.
# It applies nothing else of the inventory, and fails unless the cluster is healthy before and after.
- name: Check that there is a cluster
  hosts: localhost
  gather_facts: false
  tasks:
    # Ansible only warns of an inventory that it cannot read, and a loop over the clusters would go on.
    - name: Refuse an inventory without members
      ansible.builtin.fail:
        msg: The inventory cannot be read, or has no hosts in the group matriarch_members.
      when: not groups.matriarch_members | default([])

- name: Check the inventory and the hosts
  hosts: matriarch_*
  become: true
  gather_facts: false
  any_errors_fatal: true
  vars: &connection
    ansible_pipelining: true
  roles:
    - role: matriarch.postgresql.prepare
      vars: { prepare_for: patch }

- name: Install the packages
  hosts: matriarch_members
  become: true
  gather_facts: false
  any_errors_fatal: true
  vars: *connection
  tasks:
    - name: Install the packages
      ansible.builtin.import_role:
        name: matriarch.postgresql.member
        tasks_from: patch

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

- name: Replace the outdated servers and guards
  hosts: matriarch_members
  become: true
  gather_facts: false
  any_errors_fatal: true
  vars: *connection
  tasks:
    - name: Replace the outdated servers and guards
      ansible.builtin.import_role:
        name: matriarch.postgresql.cluster
        tasks_from: outdated
