---
- name: Create etcd's directories
  ansible.builtin.file:
    path: "{{ item }}"
    state: directory
    mode: "0755"
  loop: [/etc/etcd, /etc/systemd/system/etcd.service.d]

- name: Install etcd's key and certificates
  ansible.builtin.copy:
    src: "{{ item.source }}"
    dest: /etc/etcd/{{ item.name }}
    group: etcd
    mode: "0640"
  loop:
    - { name: ca.crt, source: "{{ matriarch_tls_directory }}/ca.crt" }
    - { name: server.key, source: "{{ store_host_files }}.key" }
    - { name: server.crt, source: "{{ store_certificate }}" }
  diff: false

# They are used once, to create the users.
- name: Install the passwords of etcd's users
  ansible.builtin.copy:
    content: "{{ matriarch_secret }}\n"
    dest: /etc/etcd/{{ item }}.password
    force: false
    mode: "0600"
  loop: [etcd_root, store]
  run_once: true # noqa: run-once[task]
  no_log: true
  diff: false

- name: Write etcd's configuration
  ansible.builtin.template:
    src: etcd.j2
    dest: /etc/default/etcd
    mode: "0644"

- name: Extend etcd's unit
  ansible.builtin.copy:
    content: |
      {% if matriarch_store_directory %}
      [Unit]
      RequiresMountsFor={{ matriarch_store_path }}
      AssertPathIsDirectory={{ matriarch_store_path }}
      {% endif %}
      [Service]
      Restart=always
      RestartSec=2
      # The playbook restarts a server whose files are newer than this directory.
      RuntimeDirectory=etcd
    dest: /etc/systemd/system/etcd.service.d/matriarch.conf
    mode: "0644"
  register: store_unit
