---
- name: Install ZooKeeper's key and certificates
  ansible.builtin.copy:
    content: "{{ query('ansible.builtin.file', *item.sources) | join(newline) }}\n"
    dest: /etc/zookeeper/{{ item.name }}
    group: zookeeper
    mode: "0640"
  vars:
    newline: "\n"
  loop:
    - { name: ca.pem, sources: ["{{ matriarch_tls_directory }}/ca.crt"] }
    - { name: server.pem, sources: ["{{ store_host_files }}.key", "{{ store_certificate }}"] }
  no_log: true
  diff: false

- name: Write the server's number
  ansible.builtin.copy:
    content: "{{ matriarch_store_hosts.index(inventory_hostname) + 1 }}\n"
    dest: /etc/zookeeper/conf/myid
    mode: "0644"

# Debian's package has this link in its own data directory.
- name: Link the server's number into the data directory
  ansible.builtin.file:
    src: /etc/zookeeper/conf/myid
    dest: "{{ matriarch_store_path }}/myid"
    state: link
    follow: false
    force: true
  when: matriarch_store_directory | length > 0 and not ansible_check_mode

- name: Write ZooKeeper's configuration
  ansible.builtin.template:
    src: zoo.cfg.j2
    dest: /etc/zookeeper/conf/zoo.cfg
    mode: "0644"

- name: Install a client that uses TLS
  ansible.builtin.template:
    src: zookeeper-cli.j2
    dest: /usr/local/sbin/zookeeper-cli
    mode: "0755"

- name: Write ZooKeeper's unit
  ansible.builtin.template:
    src: zookeeper.service.j2
    dest: /etc/systemd/system/zookeeper.service
    mode: "0644"
  register: store_unit
