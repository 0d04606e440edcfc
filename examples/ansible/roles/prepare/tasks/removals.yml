---
- name: Work out what this run would take away
  ansible.builtin.set_fact:
    prepare_removals: "{{ present | matriarch.postgresql.removals(wanted, matriarch_member_addresses) }}"
  vars:
    present: >-
      {{ prepare_present | combine({'pg_hba': matriarch_present_file.postgresql.pg_hba | default([]),
                                    'store': matriarch_present_file | matriarch.postgresql.store_section(matriarch_store_plugin),
                                    'has_file': matriarch_present_file | length > 0,
                                    'archive': matriarch_present_file.wal_archive.directory | default('')}) }}
    is_member: "{{ prepare_was_member and inventory_hostname in matriarch_member_hosts }}"
    wanted: >-
      {{ ({'version': prepare_version} if is_member | bool else {}) if prepare_for == 'patch'
         else (of_proxy if 'matriarch_removed' not in group_names else {})
         | combine(in_file if is_member | bool else {}, installed if is_member | bool and prepare_for == 'cluster' else {}) }}
    of_proxy:
      address: "{{ matriarch_virtual_address if 'keepalived' in prepare_roles else '' }}"
      pgbouncer: "{{ 6432 if 'pgbouncer' in prepare_roles else '' }}"
    in_file:
      pg_hba: "{{ matriarch_settings.postgresql.pg_hba | default(matriarch_all_pg_hba) }}"
      archive: "{{ matriarch_settings.wal_archive.directory | default(matriarch_backup_directory) }}"
      store: >-
        {{ {'zookeeper': {'hosts': matriarch_shared_zookeeper} } if matriarch_shared_zookeeper
           else matriarch_settings | matriarch.postgresql.store_section(matriarch_store_plugin) }}
      store_plugin: "{{ matriarch_store_plugin }}"
    installed:
      version: "{{ prepare_version }}"
      names: >-
        {{ lookup('ansible.builtin.pipe', 'openssl x509 -noout -text -in ' ~ (matriarch_tls_directory ~ '/' ~ inventory_hostname ~ '.crt') | quote)
           if matriarch_certificate_directory and is_member | bool else prepare_certificate_names | join(',') }}

- name: Refuse to take away what the operator has not named
  ansible.builtin.fail:
    msg: >-
      No host has been changed, because this run would take away {{ refused | map(attribute='text') | join('; ') }}.
      If that is a mistake, correct the inventory. Otherwise read "What a run takes away" in docs/tasks/ansible.md, and add to the command:
      -e matriarch_allow_removal={{ removals | map(attribute='name') | join(',') }}
  run_once: true # noqa: run-once[task]
  when: refused | length > 0
  vars:
    removals: "{{ ansible_play_hosts | map('extract', hostvars, 'prepare_removals') | flatten | unique | list }}"
    refused: "{{ removals | rejectattr('name', 'in', matriarch_allow_removal.split(',')) | list }}"
