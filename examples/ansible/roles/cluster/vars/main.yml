---
cluster_current: "{{ cluster_configuration.stdout | from_json }}"
# The inventory has all of PostgreSQL's parameters, so the others are removed. All other settings stay unless it specifies them.
cluster_obsolete_parameters: >-
  {{ (cluster_current.postgresql.parameters | default({}) if matriarch_parameters is defined
      else matriarch_fast_parameters if cluster_obsolete_settings else {}) | reject('in', matriarch_all_parameters) | list }}
# The playbook removes its own timings when they no longer apply.
cluster_obsolete_settings: "{{ matriarch_fast_settings | list if matriarch_is_fast | bool or matriarch_fast_failover is defined else [] }}"
cluster_patch: >-
  {{ {'postgresql': {'parameters': dict(cluster_obsolete_parameters | product([none]))} }
     | combine(dict(cluster_obsolete_settings | product([none])), matriarch_dynamic_configuration, recursive=true) }}

cluster_target: >-
  {{ 'host=' ~ matriarch_haproxy_addresses | first ~ ' port=5000' if matriarch_haproxy_hosts
     else 'host=' ~ matriarch_member_addresses | join(',') ~ ' target_session_attrs=read-write' }}
cluster_password: >-
  {{ '' if 'superuser' in matriarch_secrets else 'PGPASSWORD=$(cat ' ~ (matriarch_credentials_directory ~ '/superuser') | quote ~ ') ' }}
cluster_connect: >-
  {{ cluster_password }}psql '{{ cluster_target }} user=postgres sslmode=verify-full sslrootcert={{ matriarch_tls_directory }}/ca.crt'

cluster_rows: "{{ cluster_list.stdout | from_json }}"
