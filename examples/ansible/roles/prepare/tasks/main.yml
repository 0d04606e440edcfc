---
- name: Check the names in the inventory
  ansible.builtin.import_tasks: names.yml

- name: Note the host's address
  ansible.builtin.set_fact:
    prepare_address: "{{ matriarch_address }}"

- name: Look for proxies that are down
  ansible.builtin.include_tasks: proxies.yml
  when:
    - matriarch_virtual_address | length > 0 or matriarch_pgbouncer | bool
    - inventory_hostname in matriarch_haproxy_hosts | difference(matriarch_member_hosts + matriarch_store_hosts)

- name: Go on without those proxies
  ansible.builtin.meta: end_host
  when: prepare_is_down | default(false)

- name: Check the systems
  ansible.builtin.import_role:
    name: matriarch.postgresql.matriarch
    tasks_from: supported

- name: Examine the hosts
  ansible.builtin.import_tasks: present.yml

- name: Refuse what cannot be applied
  ansible.builtin.import_tasks: checks.yml

# A migration changes only the store's section of the members' files.
- name: Refuse to take anything away by accident
  ansible.builtin.import_tasks: removals.yml
  when: prepare_for != 'migrate_store'

- name: Create the passwords and certificates
  ansible.builtin.include_tasks: credentials.yml
  when: prepare_for in ['cluster', 'migrate_store']

- name: Refuse another password for the store
  ansible.builtin.import_tasks: store_password.yml

# Before the record, because a host that has one is no longer new.
- name: Change how long the kernel retransmits
  ansible.builtin.include_tasks: retransmissions.yml
  when: prepare_for in ['cluster', 'settings'] and (prepare_limits_retransmissions | bool or 'limits_retransmissions' in prepare_present)

# Before anything is installed, so that a run that was interrupted can be repeated.
- name: Record that the host belongs to this cluster
  ansible.builtin.include_tasks: record.yml
  when:
    - prepare_for != 'patch'
    - prepare_new_roles | length > 0 or prepare_changed | length > 0 or prepare_record | length > 0 and prepare_was_slow == matriarch_is_fast | bool

- name: Sort the hosts by whether they run keepalived and pgbouncer
  ansible.builtin.group_by:
    key: prepare_{{ 'runs' if item in prepare_roles else 'loses' }}_{{ item }}
  loop: "{{ ['keepalived', 'pgbouncer'] | intersect(prepare_roles + prepare_present | list) if prepare_for == 'cluster' else [] }}"
  changed_when: false
