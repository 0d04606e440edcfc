---
databases_present_roles: "{{ databases_present.query_result[0].roles }}"
databases_role: "{{ matriarch_roles | selectattr('name', 'eq', item) | first }}"
databases_password_file: "{{ matriarch_credentials_directory }}/roles/{{ item | urlencode }}"
# A generated password would lock out the clients of a role that exists already.
databases_password: >-
  {{ (databases_role.password if 'password' in databases_role
      else '' if item in databases_present_roles or ansible_check_mode
      else lookup('ansible.builtin.file', databases_password_file))
     | matriarch.postgresql.scram_secret(lookup('ansible.builtin.file', matriarch_credentials_directory ~ '/id') ~ item) }}
