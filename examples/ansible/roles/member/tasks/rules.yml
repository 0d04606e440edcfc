---
- name: Try new pg_hba rules before any member gets them
  when: rules | difference(matriarch_present_file.postgresql.pg_hba | default([])) | length > 0
  vars:
    # With those for a single role, such as pg_hba_primary.
    rules: >-
      {{ [{'pg_hba': matriarch_all_pg_hba} | combine(matriarch_settings.postgresql | default({})),
          matriarch_dynamic_settings.postgresql | default({})]
         | map('dict2items') | flatten | selectattr('key', 'match', 'pg_hba') | map(attribute='value') | flatten }}
  block:
    # The module script has no standard input, and a rule can contain a password.
    - name: Let PostgreSQL judge the pg_hba rules
      ansible.builtin.command:
        cmd: >-
          runuser -u postgres -- bash -c {{ lookup('ansible.builtin.file', 'try-rules.sh') | quote }} try-rules.sh
          /usr/lib/postgresql/{{ matriarch_postgresql_version }}/bin
          {{ matriarch_settings.postgresql.config_dir | default(matriarch_data_directory, true) | quote }}
        stdin: "{{ rules | join('\n') }}"
      register: member_rules
      check_mode: false
      changed_when: false
      failed_when: false
      no_log: true

    - name: Refuse rules that could not be tried
      ansible.builtin.fail:
        msg: "The pg_hba rules could not be tried: {{ member_rules.stderr | default(member_rules.msg) }}"
      when: member_rules.rc | default(1) != 0

    - name: Refuse rules that PostgreSQL rejects
      ansible.builtin.fail:
        msg: >-
          PostgreSQL rejects pg_hba.conf with the inventory's rules, so no member has been given them.
          {{ member_rules.stdout_lines | join(' ') }} Correct the inventory, and run the playbook again.
      when: member_rules.stdout | length > 0
