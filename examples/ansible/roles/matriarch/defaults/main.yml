---
# meta/argument_specs.yml describes each variable.
matriarch_name: main
matriarch_address: "{{ ansible_host | default(inventory_hostname) }}"

matriarch_repository: ""
matriarch_repository_key: "{{ inventory_dir }}/matriarch.asc"
matriarch_version: ""
matriarch_package_file: ""
matriarch_postgresql_version: "{{ 17 if ansible_facts.distribution_major_version | default('') == '13' else 15 }}"
matriarch_postgresql_repository: ""
matriarch_postgresql_repository_key: "{{ inventory_dir }}/postgresql.asc"
matriarch_postgres_uid: 5432
matriarch_extra_packages: []

matriarch_data_directory: /var/lib/postgresql/{{ matriarch_name }}
matriarch_dynamic_settings: {}
matriarch_settings: {}
matriarch_store_plugin: ""
matriarch_own_names: []
matriarch_tune_memory: false
matriarch_allow_removal: ""

matriarch_roles: []
matriarch_databases: []
matriarch_pg_hba: []
matriarch_client_networks: []

matriarch_virtual_address: ""
matriarch_virtual_source: false
matriarch_pgbouncer: false
matriarch_pgbouncer_settings: {}

matriarch_backup_directory: ""
matriarch_backup_schedule: 0 3 * * *
matriarch_backup_keep: 7

matriarch_credentials_directory: "{{ inventory_dir }}/credentials/{{ matriarch_name }}"
matriarch_secrets: {}
matriarch_certificate_directory: ""
matriarch_certificate_names: []
# The file would have the passwords that the site keeps elsewhere, as in Ansible Vault.
matriarch_operator_file: >-
  {{ '' if matriarch_secrets | reject('in', ['superuser', 'replication', 'pooler', 'etcd_root']) | list
     else (lookup('ansible.builtin.env', 'MATRIARCH_CLUSTERS') or '~/.config/matriarch/clusters' | expanduser) ~ '/' ~ matriarch_name ~ '.yml' }}

matriarch_shared_zookeeper: []
matriarch_shared_credentials: ""

matriarch_store_directory: ""
matriarch_zookeeper_java_options: -Xmx512m
matriarch_haproxy_check_interval: 500ms
matriarch_timeout: 600

matriarch_patroni_file: /etc/patroni/{{ 'patroni' if ansible_facts.os_family | default('') == 'RedHat' else 'config' }}.yml
matriarch_patroni_unit: patroni
matriarch_patroni_keep_unit: false
