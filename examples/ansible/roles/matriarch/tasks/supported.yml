---
- name: Gather the facts that the roles need
  ansible.builtin.setup:
    gather_subset: ["!all", "!min", distribution, local, pkg_mgr, service_mgr]

- name: Refuse an unsupported system
  ansible.builtin.assert:
    that: ansible_facts.distribution == 'Debian' and ansible_facts.distribution_major_version in ['12', '13']
    fail_msg: This playbook supports only Debian 12 and 13. On other systems, follow the manual steps of docs/tutorial/first-cluster.md.
    quiet: true

- name: Check the inventory
  ansible.builtin.import_tasks: inventory.yml
