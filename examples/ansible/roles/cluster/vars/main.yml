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

# The registered results from which the report tells what has changed.
cluster_changes:
  store_restart: the store's server restarted
  member_stop: member stopped
  member_upgrade: agent replaced
  member_passwords: passwords
  member_certificates: certificates
  member_file: configuration file
  member_start: agent started
  haproxy_file: HAProxy
  keepalived_reload: keepalived
  keepalived_stop: keepalived stopped
  pgbouncer_reload: pgbouncer
  pgbouncer_stop: pgbouncer stopped
cluster_shared_changes:
  cluster_edit: dynamic configuration
  cluster_removed: missing members removed
  cluster_restart: PostgreSQL restarted
  databases_roles: roles
  databases_grants: memberships
  databases_created: databases
  databases_extensions: extensions

cluster_rows: "{{ cluster_list.stdout | from_json }}"
