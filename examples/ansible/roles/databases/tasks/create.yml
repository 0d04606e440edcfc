---
- name: Install the driver that the modules need
  ansible.builtin.apt:
    name: python3-psycopg2
    update_cache: true
    install_recommends: false
  when: "'has_driver' not in prepare_present"

- name: Work as the superuser
  when: "'has_driver' in prepare_present or not ansible_check_mode"
  vars:
    # An inventory's variables would override the keyword, or name an interpreter without the driver.
    ansible_become_user: postgres
    ansible_python_interpreter: /usr/bin/python3
  block:
    - name: List the roles and databases
      community.postgresql.postgresql_query:
        login_db: postgres
        query: select array(select rolname::text from pg_roles) as roles, array(select datname::text from pg_database) as databases
      register: databases_present
      changed_when: false

    - name: Generate passwords for the new roles
      ansible.builtin.command:
        argv: "{{ ['sh', role_path ~ '/../prepare/files/credentials.sh', matriarch_credentials_directory, 'passwords'] + files }}"
      delegate_to: localhost
      become: false
      vars:
        ansible_become: false
        ansible_python_interpreter: "{{ ansible_playbook_python }}"
        files: >-
          {{ matriarch_roles | rejectattr('password', 'defined') | map(attribute='name') | reject('in', databases_present_roles)
             | map('urlencode') | matriarch.postgresql.each_in('roles/{}') }}
      register: databases_generated
      changed_when: databases_generated.stdout | length > 0
      when: files | length > 0

    - name: Create or alter the roles
      community.postgresql.postgresql_user:
        login_db: postgres
        name: "{{ item }}"
        password: "{{ databases_password or omit }}"
        role_attr_flags: "{{ databases_role.attributes | default([]) | join(',') }}"
      loop: "{{ matriarch_roles | map(attribute='name') | list }}"
      register: databases_roles

    - name: Grant roles to roles
      community.postgresql.postgresql_membership:
        login_db: postgres
        groups: "{{ databases_role.member_of }}"
        target_roles: ["{{ item }}"]
        fail_on_role: "{{ not ansible_check_mode }}"
      loop: "{{ matriarch_roles | selectattr('member_of', 'defined') | map(attribute='name') | list }}"
      register: databases_grants

    - name: Create the databases
      community.postgresql.postgresql_db:
        name: "{{ item.name }}"
        owner: "{{ item.owner | default(omit) }}"
        lc_collate: "{{ item.locale | default(omit) }}"
        lc_ctype: "{{ item.locale | default(omit) }}"
        template: "{{ 'template0' if 'locale' in item else omit }}"
      loop: "{{ matriarch_databases }}"
      loop_control:
        label: "{{ item.name }}"
      register: databases_created

    - name: Create the extensions
      community.postgresql.postgresql_ext:
        login_db: "{{ item.0.name }}"
        name: "{{ item.1 }}"
        cascade: true
      loop: "{{ matriarch_databases | subelements('extensions', skip_missing=true) }}"
      loop_control:
        label: "{{ item.1 }} in {{ item.0.name }}"
      register: databases_extensions
      when: not ansible_check_mode or item.0.name in databases_present.query_result[0].databases
