---
- name: Find the leader
  ansible.builtin.import_role:
    name: matriarch.postgresql.member
    tasks_from: leader

# Included, so that Ansible looks for community.postgresql only if the inventory needs it.
- name: Create the roles and databases, on the primary
  ansible.builtin.include_tasks: create.yml
  when: inventory_hostname == matriarch_leader and 'Standby Leader' not in member_list.stdout

- name: Refuse to go on without a leader
  ansible.builtin.fail:
    msg: The cluster has no leader, so its roles and databases were not created. Run the playbook again.
  run_once: true # noqa: run-once[task]
  when: not matriarch_leader
