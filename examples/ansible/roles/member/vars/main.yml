---
member_generated_secrets: >-
  {{ ['superuser', 'replication', 'api'] + ([] if matriarch_store_kind == 'external' else ['store'])
     + (['ensemble_ca', 'ensemble_key', 'ensemble_certificate'] if matriarch_shared_credentials else [])
     + (['pooler'] if matriarch_pgbouncer | bool else []) }}
member_secrets: "{{ (member_generated_secrets + matriarch_secrets | reject('eq', 'etcd_root') | list) | unique }}"

# apt tells a key's format from the name of its file.
member_repository_key: /etc/apt/keyrings/matriarch-postgresql.{{ 'gpg' if matriarch_postgresql_repository_key.endswith('.gpg') else 'asc' }}

# The agent has read the files that are older than this one.
member_stamp: /var/lib/misc/matriarch-reloaded

member_configuration: >-
  {{ lookup('ansible.builtin.template', role_path ~ '/../member/templates/matriarch.yml.j2', template_vars={'item': 'store'}) | from_yaml
     | combine(matriarch_settings, {'postgresql': member_pooler_scripts} if matriarch_pgbouncer | bool else {}, recursive=true) }}

member_pooler_scripts:
  hold_clients: /usr/local/lib/matriarch/pooler hold
  release_clients: /usr/local/lib/matriarch/pooler release
  callbacks:
    on_start: "{{ ('/usr/local/lib/matriarch/pooler callback ' ~ matriarch_settings.postgresql.callbacks.on_start | default('', true)) | trim }}"
    on_role_change: >-
      {{ ('/usr/local/lib/matriarch/pooler callback ' ~ matriarch_settings.postgresql.callbacks.on_role_change | default('', true)) | trim }}

# A parameter in the member's file would override the dynamic configuration, so the template omits those that the inventory sets.
member_parameters: >-
  {{ (member_memory if matriarch_tune_memory | bool else {}) | combine(member_keepalives if matriarch_haproxy_hosts else {}) }}
member_memory: >-
  {{ prepare_present.memory | int | matriarch.postgresql.memory_parameters(matriarch_all_parameters.max_connections | default(100) | int(100)) }}
# The sessions of a lost proxy would otherwise keep their locks for two hours.
member_keepalives: { tcp_keepalives_idle: 5, tcp_keepalives_interval: 2, tcp_keepalives_count: 5 }
