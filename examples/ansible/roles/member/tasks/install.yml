---
- name: Create the user postgres
  ansible.builtin.import_tasks: user.yml

# logind spares only the users whose uid is below 1000. Without its shared memory, PostgreSQL refuses every connection.
- name: Keep logind from removing PostgreSQL's shared memory when postgres logs out
  ansible.builtin.blockinfile:
    path: /etc/systemd/logind.conf.d/matriarch.conf
    block: |
      [Login]
      RemoveIPC=no
    create: true
    mode: "0644"

- name: Read the setting of the running logind, if the host has one
  ansible.builtin.command: busctl get-property org.freedesktop.login1 /org/freedesktop/login1 org.freedesktop.login1.Manager RemoveIPC
  register: member_remove_ipc
  check_mode: false
  changed_when: false
  failed_when: false

# Its unit has no reload command, and a restart can disturb sessions.
- name: Make logind read its files again
  ansible.builtin.command: systemctl kill --kill-who=main --signal=HUP systemd-logind # noqa: command-instead-of-module
  changed_when: true
  when: member_remove_ipc.stdout == 'b true'

- name: Keep Debian from creating a cluster of its own
  ansible.builtin.lineinfile:
    path: /etc/postgresql-common/createcluster.d/matriarch.conf
    line: create_main_cluster = false
    create: true
    mode: "0644"

- name: Add the repository with PostgreSQL
  when: matriarch_postgresql_repository | length > 0
  block:
    - name: Install the key of the repository with PostgreSQL
      ansible.builtin.copy:
        src: "{{ matriarch_postgresql_repository_key }}"
        dest: "{{ member_repository_key }}"
        mode: "0644"

    - name: List the repository with PostgreSQL
      ansible.builtin.copy:
        content: "deb [signed-by={{ member_repository_key }}] {{ matriarch_postgresql_repository }}\n"
        dest: /etc/apt/sources.list.d/matriarch-postgresql.list
        mode: "0644"

- name: Find out whether a package is missing
  ansible.builtin.command: dpkg-query --status postgresql-{{ matriarch_postgresql_version }} {{ matriarch_extra_packages | map('quote') | join(' ') }}
  register: member_packages
  check_mode: false
  changed_when: false
  failed_when: false

- name: Install PostgreSQL
  ansible.builtin.apt:
    name: "{{ ['postgresql-' ~ matriarch_postgresql_version] + matriarch_extra_packages }}"
    update_cache: "{{ member_packages.rc != 0 }}"
    install_recommends: false

- name: Install Matriarch
  ansible.builtin.import_role:
    name: matriarch.postgresql.package

- name: Let the commands of the user postgres find the cluster
  ansible.builtin.lineinfile:
    path: ~postgres/.profile
    line: export MATRIARCH_CONFIG_FILE={{ matriarch_file }}
    create: true
    owner: postgres
    group: postgres
    mode: "0644"
