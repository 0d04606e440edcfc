---
migration_directory: /etc/matriarch/migration
migration_running: >-
  {{ matriarch_member_hosts | map('extract', hostvars) | selectattr('prepare_present.has_agent', 'defined') | map(attribute='inventory_hostname') | list }}
migration_section: "{{ member_configuration | matriarch.postgresql.store_section(matriarch_store_plugin) }}"
migration_secrets: "{{ migration_section | to_json | regex_findall('/etc/matriarch/secrets/([^\"]+)') }}"
# The two stores may keep different passwords under one name.
migration_staged_section: "{{ migration_section | to_json | replace('/etc/matriarch/secrets/', migration_directory ~ '/new.') | from_json }}"
migration_command: "{{ matriarch_command }} store migrate --to {{ migration_directory }}/new.yml"
