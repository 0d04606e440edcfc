---
- name: Find out whether a package is missing
  ansible.builtin.command: dpkg-query --status keepalived iproute2
  register: keepalived_packages
  check_mode: false
  changed_when: false
  failed_when: false

- name: Install keepalived, without starting it
  ansible.builtin.apt:
    name: [keepalived, iproute2]
    update_cache: "{{ keepalived_packages.rc != 0 }}"
    install_recommends: false
    policy_rc_d: 101

- name: Extend keepalived's unit
  ansible.builtin.blockinfile:
    path: /etc/systemd/system/keepalived.service.d/matriarch.conf
    block: |
      [Unit]
      # In a shutdown, the address moves before the proxies stop.
      After=haproxy.service pgbouncer.service
      [Service]
      Restart=on-failure
    create: true
    mode: "0644"
  register: keepalived_unit

- name: Write keepalived's configuration
  ansible.builtin.template:
    src: keepalived.conf.j2
    dest: /etc/keepalived/keepalived.conf
    mode: "0644"

- name: Reload keepalived if its files have changed
  ansible.builtin.script: "{{ role_path | quote }}/../member/files/reload.sh /var/lib/misc/matriarch-keepalived-reloaded keepalived"
  register: keepalived_reload
  changed_when: keepalived_reload.stdout | trim | length > 0

# The package may have been running with its own configuration.
- name: Start keepalived
  ansible.builtin.systemd:
    name: keepalived
    state: "{{ 'started' if 'keepalived' in prepare_present else 'restarted' }}"
    enabled: true
    daemon_reload: "{{ keepalived_unit is changed }}"

- name: Wait until the virtual address responds
  ansible.builtin.wait_for:
    host: "{{ matriarch_virtual_address }}"
    port: 5000
    timeout: 60
    msg: No proxy has the virtual address. See journalctl -u keepalived.
