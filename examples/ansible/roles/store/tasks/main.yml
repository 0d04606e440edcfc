---
- name: Find out whether a package is missing
  ansible.builtin.command: dpkg-query --status {{ store_packages[matriarch_store_kind] | join(' ') }}
  register: store_installed
  check_mode: false
  changed_when: false
  failed_when: false

- name: Install the server, without starting it
  ansible.builtin.apt:
    name: "{{ store_packages[matriarch_store_kind] }}"
    update_cache: "{{ store_installed.rc != 0 }}"
    install_recommends: false
    policy_rc_d: 101

- name: Create the server's data directory
  ansible.builtin.file:
    path: "{{ matriarch_store_path }}"
    state: directory
    owner: "{{ matriarch_store_kind }}"
    group: "{{ matriarch_store_kind }}"
    mode: "0700"
  when: matriarch_store_directory | length > 0

- name: Configure the server
  ansible.builtin.include_tasks: "{{ matriarch_store_kind }}.yml"

# etcd's start completes only when a majority of the servers is running.
- name: Start the server
  ansible.builtin.systemd:
    name: "{{ matriarch_store_kind }}"
    state: started
    enabled: true
    no_block: true
    daemon_reload: "{{ store_unit is changed }}"

- name: Wait until the server has joined the others
  ansible.builtin.script: await-server.sh {{ matriarch_store_kind }} {{ matriarch_address }}
  changed_when: false

- name: Require authentication in etcd
  ansible.builtin.script: etcd-users.sh {{ matriarch_address }} {{ matriarch_name }}
  run_once: true # noqa: run-once[task]
  register: store_users
  changed_when: store_users.stdout | trim | length > 0
  when: matriarch_store_kind == 'etcd'
