---
- name: Refuse to patch a cluster that is not healthy
  ansible.builtin.command: "{{ matriarch_command }} wait --timeout 30 {{ matriarch_member_hosts | map('quote') | join(' ') }}"
  run_once: true # noqa: run-once[task]
  check_mode: false
  changed_when: false

- name: Install Matriarch
  ansible.builtin.import_role:
    name: matriarch.postgresql.package

- name: Install the newest minor release of PostgreSQL
  ansible.builtin.apt:
    name: ["postgresql-{{ matriarch_postgresql_version }}", "postgresql-client-{{ matriarch_postgresql_version }}", libpq5]
    state: latest
    only_upgrade: true
    update_cache: true
    install_recommends: false
  tags: postgresql

- name: Find the order in which the agents are upgraded
  ansible.builtin.import_tasks: order.yml
