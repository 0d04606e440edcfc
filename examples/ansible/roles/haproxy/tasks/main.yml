---
- name: Find out whether a package is missing
  ansible.builtin.command: dpkg-query --status haproxy
  register: haproxy_packages
  check_mode: false
  changed_when: false
  failed_when: false

- name: Install HAProxy
  ansible.builtin.apt:
    name: haproxy
    update_cache: "{{ haproxy_packages.rc != 0 }}"
    install_recommends: false

- name: Install the certificate authority for the health checks
  ansible.builtin.copy:
    src: "{{ matriarch_tls_directory }}/ca.crt"
    dest: /etc/haproxy/matriarch-ca.crt
    mode: "0644"
  notify: Reload HAProxy

- name: Install the script that closes older sessions to a replaced primary
  ansible.builtin.copy:
    src: haproxy-reload.lua
    dest: /etc/haproxy/
    mode: "0644"
  diff: false
  notify: Reload HAProxy

- name: Write HAProxy's configuration
  ansible.builtin.template:
    src: haproxy.cfg.j2
    dest: /etc/haproxy/haproxy.cfg
    mode: "0644"
    validate: /usr/sbin/haproxy -c -f %s
  register: haproxy_file
  notify: Reload HAProxy

- name: Start HAProxy
  ansible.builtin.systemd:
    name: haproxy
    state: started
    enabled: true
