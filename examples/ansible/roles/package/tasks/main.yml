---
- name: Install Matriarch with apt
  ansible.builtin.import_tasks: apt.yml
  when: ansible_facts.os_family != 'RedHat'

- name: Install Matriarch with dnf
  ansible.builtin.import_tasks: dnf.yml
  when: ansible_facts.os_family == 'RedHat'
