---
# The control node need not have dpkg, and the version is at the beginning of the file.
- name: Read the version of the package file
  ansible.builtin.shell: # noqa: risky-shell-pipe
    cmd: base64 -d | dpkg-deb --field /dev/stdin Version
    stdin: "{{ lookup('ansible.builtin.pipe', 'exec <' ~ matriarch_package_path | quote ~ '; head -c 65536 | base64') }}"
  run_once: true # noqa: run-once[task]
  register: prepare_package
  check_mode: false
  changed_when: false
  when: prepare_for in ['cluster', 'patch'] and matriarch_package_file | length > 0

- name: Find out what the host has
  ansible.builtin.script: >-
    present.sh {{ (matriarch_virtual_address if 'keepalived' in prepare_roles else '') | quote }} {{ prepare_version | quote }}
    {{ matriarch_store_directory | quote }}
  register: prepare_survey
  check_mode: false
  changed_when: false

- name: Read the member's configuration file
  ansible.builtin.slurp:
    src: "{{ matriarch_file }}"
  register: prepare_file
  failed_when: false
  no_log: true
  when: "'matriarch_members' in prepare_record.roles | default([])"

- name: Note what the host has, and the roles that are new to it
  ansible.builtin.set_fact:
    prepare_present: "{{ dict(prepare_survey.stdout_lines | select('search', '=') | map('split', '=', 1)) }}"
    prepare_new_roles: "{{ prepare_roles | difference(prepare_record.roles | default([])) }}"
    prepare_was_member: "{{ 'matriarch_members' in prepare_record.roles | default([]) }}"
    prepare_was_migrating: "{{ prepare_record.migrating | default(false) }}"
    prepare_commits_locally: >-
      {{ [matriarch_parameters | default({}), matriarch_dynamic_settings, matriarch_settings] | to_json
         is search('"synchronous_commit": "?(local|off|false|no|0)', ignorecase=true) }}
    prepare_accepted_any_host: "{{ matriarch_present_file | length > 0 and not matriarch_present_file.ctl.verify_host | default(false) | bool }}"
    prepare_was_slow: "{{ prepare_record | length > 0 and not prepare_record.fast_failover | default(false) }}"
