---
cluster_current: "{{ cluster_configuration.stdout | from_json }}"
# The inventory has all of PostgreSQL's parameters, so the others are removed. All other settings stay unless it specifies them.
cluster_obsolete_parameters: >-
  {{ (cluster_current.postgresql.parameters | default({}) if matriarch_parameters is defined
      else matriarch_fast_parameters if cluster_manages_timings | bool else {}) | reject('in', matriarch_all_parameters) | list }}
cluster_manages_timings: "{{ matriarch_is_fast | bool or matriarch_fast_failover is defined }}"
# An operator's values stay. The playbook removes its own when they no longer apply.
cluster_timings: >-
  {{ cluster_current | matriarch.postgresql.timings_to_set(matriarch_fast_settings, matriarch_fast_failover is defined)
     if matriarch_is_fast | bool and matriarch_is_synchronous | bool
     else cluster_current | matriarch.postgresql.timings_to_remove(matriarch_fast_settings) if cluster_manages_timings | bool else {} }}
cluster_patch: >-
  {{ {'postgresql': {'parameters': dict(cluster_obsolete_parameters | product([none]))} }
     | combine(cluster_timings, matriarch_common_settings, matriarch_dynamic_settings, recursive=true) }}

# The registered results from which the report tells what has changed.
cluster_changes:
  prepare_kernel: the kernel's limit on retransmissions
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
