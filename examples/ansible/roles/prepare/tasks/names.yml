---
# Nothing is installed on a new host, so the known names are in files/. parameters.txt has the first column of
# `postgres --describe-config` of PostgreSQL 15, 17, 18 and 19.
- name: Refuse an empty value, which could mean no parameters or a mistake
  ansible.builtin.fail:
    msg: matriarch_parameters has no value. To remove all parameters, set it to {}.
  when: matriarch_parameters | default({}) is none

- name: Refuse a role or a database with an unknown key
  ansible.builtin.fail:
    msg: "{{ problems | join(' ') }} No host has been changed."
  when: problems | length > 0
  vars:
    problems: >-
      {{ matriarch_roles | matriarch.postgresql.wrong_entries('matriarch_roles', ['name', 'password', 'attributes', 'member_of'])
         + matriarch_databases | matriarch.postgresql.wrong_entries('matriarch_databases', ['name', 'owner', 'locale', 'extensions']) }}

- name: Look for unknown variables, settings and parameters
  ansible.builtin.set_fact:
    prepare_unknown: >-
      {{ (query('ansible.builtin.varnames', '.+') | matriarch.postgresql.unknown_variables(public, internal)
          + groups | list | matriarch.postgresql.unknown_groups
          + matriarch_parameters | default({}) | matriarch.postgresql.unknown_settings('matriarch_parameters', [], parameters)
          + dict(matriarch_secrets | list | product([''])) | matriarch.postgresql.unknown_settings('matriarch_secrets', secrets, [])
          + matriarch_dynamic_settings | matriarch.postgresql.unknown_settings('matriarch_dynamic_settings', settings, parameters)
          + matriarch_settings | matriarch.postgresql.unknown_settings('matriarch_settings', settings, parameters))
         | rejectattr('name', 'in', matriarch_own_names + [matriarch_store_plugin]) | list }}
  vars:
    # A site may have further secrets, so a name such as app is a typo only if api is missing.
    secrets: "{{ ['superuser', 'replication', 'api', 'store', 'etcd_root', '*'] | difference(matriarch_secrets | list) }}"
    shared: "{{ role_path }}/../matriarch"
    public: "{{ (lookup('ansible.builtin.file', shared ~ '/meta/argument_specs.yml') | from_yaml).argument_specs.main.options | list }}"
    internal: "{{ lookup('ansible.builtin.file', shared ~ '/vars/main.yml') | from_yaml | list }}"
    settings: "{{ lookup('ansible.builtin.file', role_path ~ '/files/settings.txt').split() }}"
    parameters: "{{ lookup('ansible.builtin.file', role_path ~ '/files/parameters.txt').split() }}"

- name: Refuse a name that nearly matches a known one
  ansible.builtin.fail:
    msg: >-
      {% for typo in typos %}{{ typo.path }} is unknown; did you mean {{ typo.nearest }}? {% endfor %}No host has been changed.
      If a name is correct, add it to matriarch_own_names.
  when: typos | length > 0
  vars:
    typos: "{{ prepare_unknown | selectattr('nearest') | list }}"

- name: Warn of other unknown names
  ansible.builtin.debug:
    msg: >-
      WARNING: the playbook does not know {{ prepare_unknown | map(attribute='path') | join(', ') }}. If these names belong to your
      site or to an extension, add them to matriarch_own_names.
  when: prepare_unknown | length > 0
