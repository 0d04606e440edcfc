---
# Values that follow from the inventory.
matriarch_member_hosts: "{{ groups.matriarch_members | default([]) }}"
matriarch_haproxy_hosts: "{{ groups.matriarch_haproxy | default([]) }}"
matriarch_store_hosts: "{{ groups.matriarch_zookeeper | default([]) + groups.matriarch_etcd | default([]) }}"
matriarch_store_kind: >-
  {{ 'zookeeper' if groups.matriarch_zookeeper | default([]) or matriarch_shared_zookeeper else 'etcd' if matriarch_store_hosts else 'external' }}
matriarch_store_path: >-
  {{ matriarch_store_directory ~ '/' ~ matriarch_store_kind if matriarch_store_directory
     else '/var/lib/zookeeper' if matriarch_store_kind == 'zookeeper' else '/var/lib/etcd/matriarch' }}

# The role prepare sets this fact, because one host cannot read the defaults of another.
matriarch_member_addresses: "{{ matriarch_member_hosts | map('extract', hostvars, 'prepare_address') | list }}"
matriarch_haproxy_addresses: "{{ matriarch_haproxy_hosts | map('extract', hostvars, 'prepare_address') | list }}"
matriarch_store_addresses: "{{ matriarch_shared_zookeeper or matriarch_store_hosts | map('extract', hostvars, 'prepare_address') | list }}"
matriarch_pooler_hosts: "{{ matriarch_haproxy_hosts if matriarch_pgbouncer | bool else [] }}"
# The addresses from which PostgreSQL sees the proxies' clients.
matriarch_proxy_sources: "{{ matriarch_haproxy_addresses + ([matriarch_virtual_address] if matriarch_virtual_source | bool else []) }}"

# The site's rules precede those for clients, so that they can also reject some.
matriarch_all_pg_hba: >-
  {{ ['local all postgres peer', 'local all all scram-sha-256', 'local replication replicator scram-sha-256']
     + matriarch_member_addresses | matriarch.postgresql.each_in('hostssl replication replicator {}/32 scram-sha-256')
     + (matriarch_proxy_sources if matriarch_pgbouncer | bool else [])
       | matriarch.postgresql.each_in('hostssl all matriarch_pooler {}/32 scram-sha-256')
     + (matriarch_member_addresses if matriarch_pg_hba else [])
       | matriarch.postgresql.each_in('hostssl all postgres,replicator,matriarch_pooler {}/32 scram-sha-256')
     + matriarch_pg_hba
     + (matriarch_member_addresses + matriarch_proxy_sources) | unique | matriarch.postgresql.each_in('hostssl all all {}/32 scram-sha-256')
     + matriarch_client_networks | matriarch.postgresql.each_in('hostssl all all {} scram-sha-256') }}

matriarch_tls_directory: "{{ matriarch_certificate_directory or matriarch_credentials_directory }}"
matriarch_shared_path: "{{ matriarch_shared_credentials if matriarch_shared_credentials is abs else inventory_dir ~ '/' ~ matriarch_shared_credentials }}"
matriarch_operator_path: "{{ matriarch_operator_file if matriarch_operator_file is abs else inventory_dir ~ '/' ~ matriarch_operator_file }}"
matriarch_file: /etc/matriarch/matriarch.yml
matriarch_present_file: "{{ prepare_file.content | default('') | b64decode | matriarch.postgresql.parsed_file }}"
matriarch_package_path: "{{ matriarch_package_file if matriarch_package_file is abs else inventory_dir ~ '/' ~ matriarch_package_file }}"
matriarch_command: runuser -u postgres -- env -C / MATRIARCH_CONFIG_FILE={{ matriarch_file }} matriarch
matriarch_wait: "{{ matriarch_command }} wait --timeout {{ matriarch_timeout }}"
matriarch_leader: "{{ member_list.stdout | from_json | selectattr('Role', 'search', 'Leader') | map(attribute='Member') | first | default('') }}"

# The hosts record this choice, so a cluster keeps its timings when the inventory names none.
matriarch_is_fast: >-
  {{ matriarch_fast_failover | bool if matriarch_fast_failover is defined
     else true not in (matriarch_member_hosts + matriarch_store_hosts) | map('extract', hostvars, 'prepare_was_slow') | list }}
# Local scripts may use this port, so an ensemble that has it keeps it.
matriarch_has_plain_port: >-
  {{ matriarch_zookeeper_plain_port | bool if matriarch_zookeeper_plain_port is defined
     else matriarch_store_hosts | map('extract', hostvars, 'prepare_present') | selectattr('has_plain_port', 'defined') | list | length > 0 }}
# The certificates of an existing cluster may lack a name that the members use, so it keeps its choice.
matriarch_verifies_hosts: "{{ true not in matriarch_member_hosts | map('extract', hostvars, 'prepare_accepted_any_host') | list }}"
# Only then does a standby have every acknowledged commit, so that a failover can replace crash recovery.
matriarch_is_synchronous: >-
  {{ matriarch_dynamic_settings.synchronous_mode | default('quorum') | string | lower in ['quorum', 'true', 'on', 'yes']
     and not matriarch_dynamic_settings.standby_cluster | default(none)
     and true not in matriarch_member_hosts | map('extract', hostvars, 'prepare_commits_locally') | list }}
matriarch_mode_announcement: >-
  A cluster whose configuration names no synchronous_mode gets quorum. A failover then loses no acknowledged commit, but each commit waits for
  a standby, and so do the clients of failover slots.
# A host that pauses for 1 s is not replaced, and an ordinary crash recovery ends in place.
matriarch_fast_settings: { takeover_after: 2s, primary_start_timeout: 15 }
matriarch_fast_parameters: { recovery_init_sync_method: syncfs }
matriarch_all_parameters: >-
  {{ (matriarch_fast_parameters if matriarch_is_fast | bool and matriarch_postgresql_version | int >= 14 else {})
     | combine(matriarch_parameters | default({}), matriarch_dynamic_settings.postgresql.parameters | default({})) }}

matriarch_common_settings: >-
  {{ {'synchronous_mode': 'quorum', 'failsafe_mode': true, 'postgresql': {'use_pg_rewind': true, 'parameters': matriarch_all_parameters} }
     | combine({'backup': {'schedule': matriarch_backup_schedule, 'keep': matriarch_backup_keep | int} } if matriarch_backup_directory else {}) }}
# That of a new cluster.
matriarch_dynamic_configuration: >-
  {{ matriarch_common_settings
     | combine(matriarch_fast_settings if matriarch_is_fast | bool and matriarch_is_synchronous | bool else {})
     | combine(matriarch_dynamic_settings, recursive=true) }}

# The text of the secret `item`. In check mode, a password that would be generated has no file yet.
matriarch_secret: >-
  {{ 'matriarch:' if item == 'store' and matriarch_store_kind == 'zookeeper' else '' }}{{
     matriarch_secrets[item] if item in matriarch_secrets
     else lookup('ansible.builtin.file', matriarch_credentials_directory ~ '/' ~ item, errors='ignore' if ansible_check_mode else 'strict') }}
