---
prepare_roles: >-
  {{ group_names | intersect(['matriarch_members', 'matriarch_zookeeper', 'matriarch_etcd', 'matriarch_haproxy'])
     + (['keepalived'] if matriarch_virtual_address and 'matriarch_haproxy' in group_names else [])
     + (['pgbouncer'] if inventory_hostname in matriarch_pooler_hosts else []) }}
prepare_version: "{{ prepare_package.stdout | default(matriarch_version) }}"
# What an earlier run has recorded on this host.
prepare_record: "{{ ansible_facts.ansible_local.matriarch | default({}) }}"

# A change of one of these would create a second cluster or cut the members off, so it is refused.
prepare_permanent:
  name: "{{ matriarch_name }}"
  postgresql_version: "{{ matriarch_postgresql_version | string }}"
  data_directory: "{{ matriarch_data_directory }}"
  store: "{{ matriarch_store_kind }}"
  store_servers: "{{ matriarch_store_hosts | zip(matriarch_store_addresses) | map('join', '=') | list }}"
  address: "{{ matriarch_address }}"
prepare_changed: "{{ prepare_record.permanent | default({}) | dict2items | reject('in', prepare_permanent | dict2items) | items2dict }}"
prepare_store_keys: [store, store_servers]
# A member that was removed has no secrets, and can return to any store.
prepare_has_other_store: >-
  {{ 'matriarch_members' in group_names and 'has_secrets' in prepare_present and prepare_changed | intersect(prepare_store_keys) | length > 0 }}
# The servers of each store that this host runs. After a migration, it may run two.
prepare_stores: >-
  {{ prepare_record.stores | default({})
     | combine({prepare_record.permanent.store: prepare_record.permanent.store_servers}
               if prepare_record.permanent.store_servers | default([]) | select('match', inventory_hostname | regex_escape ~ '=') | list else {}) }}

# The dynamic configuration, if a member could read it.
prepare_member_answers: >-
  {{ matriarch_member_hosts | map('extract', hostvars, ['prepare_answers', 'results']) | flatten | selectattr('rc', 'eq', 0) | list }}
prepare_configuration: >-
  {{ prepare_member_answers | selectattr('item', 'eq', 'show-config') | map(attribute='stdout') | map('from_json') | first | default({}) }}

# This parameter affects the whole host, so a host that is already in use gets it only on request.
prepare_limits_retransmissions: >-
  {{ inventory_hostname in matriarch_member_hosts + matriarch_haproxy_hosts
     and matriarch_limit_retransmissions | default('limits_retransmissions' in prepare_present
                                                   or not prepare_record and matriarch_haproxy_hosts | length > 0) | bool }}
prepare_least_tcp_retries2: 6
prepare_kernel_file: /etc/sysctl.d/50-matriarch.conf
prepare_kernel_parameter: net.ipv4.tcp_retries2

# Identifies the credentials that the hosts were set up with.
prepare_credentials_id: "{{ lookup('ansible.builtin.file', prepare_credentials_id_file) if prepare_credentials_id_file is file else '' }}"
prepare_credentials_id_file: "{{ matriarch_credentials_directory }}/id"

prepare_passwords: >-
  {{ (['superuser', 'replication', 'api'] + {'zookeeper': ['store'], 'etcd': ['store', 'etcd_root'], 'external': []}[matriarch_store_kind]
      + (['pooler'] if matriarch_pgbouncer | bool else [])) | reject('in', matriarch_secrets) | list }}
prepare_certified_hosts: "{{ matriarch_member_hosts + matriarch_store_hosts + matriarch_pooler_hosts }}"
# Clients that connect through HAProxy verify its address in the member's certificate.
prepare_certificate_names: >-
  {{ ['IP:' ~ matriarch_address, 'DNS:localhost', 'IP:127.0.0.1']
     + ((matriarch_haproxy_addresses + [matriarch_virtual_address]) | select | matriarch.postgresql.each_in('IP:{}') + matriarch_certificate_names
        if inventory_hostname in matriarch_member_hosts + matriarch_pooler_hosts else []) }}
