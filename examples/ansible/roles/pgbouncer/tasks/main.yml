---
# The package would create it with another number, and this host may also be a member.
- name: Create the user postgres
  ansible.builtin.import_role:
    name: matriarch.postgresql.member
    tasks_from: user

- name: Find out whether a package is missing
  ansible.builtin.command: dpkg-query --status pgbouncer
  register: pgbouncer_packages
  check_mode: false
  changed_when: false
  failed_when: false

- name: Install pgbouncer, without starting it
  ansible.builtin.apt:
    name: [pgbouncer]
    update_cache: "{{ pgbouncer_packages.rc != 0 }}"
    install_recommends: false
    policy_rc_d: 101

- name: Extend pgbouncer's unit
  ansible.builtin.blockinfile:
    path: /etc/systemd/system/pgbouncer.service.d/matriarch.conf
    block: |
      [Unit]
      After=haproxy.service
      [Service]
      Restart=always
      RestartSec=1
      # While it stops, it serves no client and waits for the open transactions.
      TimeoutStopSec=10
      LimitNOFILE=16384
    create: true
    mode: "0644"
  register: pgbouncer_unit

- name: Install pgbouncer's key and certificates
  ansible.builtin.copy:
    src: "{{ matriarch_tls_directory }}/{{ item.source }}"
    dest: /etc/pgbouncer/{{ item.name }}
    owner: postgres
    mode: "0600"
  loop:
    - { name: ca.crt, source: ca.crt }
    - { name: server.key, source: "{{ inventory_hostname }}.key" }
    - { name: server.crt, source: "{{ inventory_hostname }}.crt" }
  diff: false

# The playbook replaces the password of a running pgbouncer later, just after that of its role.
- name: Give a new pgbouncer its password
  ansible.builtin.import_tasks: password.yml
  when: "'pgbouncer' not in prepare_present"

- name: Write pgbouncer's configuration
  ansible.builtin.template:
    src: pgbouncer.ini.j2
    dest: /etc/pgbouncer/pgbouncer.ini
    owner: postgres
    mode: "0640"
    validate: sh -c {{ lookup('ansible.builtin.file', 'try-configuration.sh') | quote }} - %s

- name: Reload pgbouncer if its files have changed
  ansible.builtin.script: "{{ role_path | quote }}/../member/files/reload.sh /var/lib/misc/matriarch-pgbouncer-reloaded pgbouncer"
  register: pgbouncer_reload
  changed_when: pgbouncer_reload.stdout | trim | length > 0

# The package may have been running with its own configuration.
- name: Start pgbouncer
  ansible.builtin.systemd:
    name: pgbouncer
    state: "{{ 'started' if 'pgbouncer' in prepare_present else 'restarted' }}"
    enabled: true
    daemon_reload: "{{ pgbouncer_unit is changed }}"
