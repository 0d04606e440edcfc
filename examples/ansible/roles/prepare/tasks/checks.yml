---
- name: Refuse an inventory that describes no valid cluster
  ansible.builtin.fail:
    msg: "{{ problems | selectattr('found') | map(attribute='text') | join(' ') }}"
  when: problems | selectattr('found') | list | length > 0
  vars:
    problems:
      - found: "{{ matriarch_address is not match('([0-9]{1,3}[.]){3}[0-9]{1,3}$') }}"
        text: Set matriarch_address to the IPv4 address of {{ inventory_hostname }}.
      - found: "{{ matriarch_name is not match('[A-Za-z0-9][A-Za-z0-9_-]*$') }}"
        text: matriarch_name may contain only letters, digits, hyphens and underscores.
      - found: "{{ matriarch_data_directory is not match('/.*[^/]$') }}"
        text: matriarch_data_directory must be an absolute path that does not end with a slash.
      - found: "{{ matriarch_store_kind == 'zookeeper' and groups.matriarch_etcd | default([]) | length > 0 }}"
        text: Use either the group matriarch_zookeeper or the group matriarch_etcd.
      - found: "{{ matriarch_store_hosts | length not in [0, 3, 5] }}"
        text: The store needs three or five servers.
      - found: >-
          {{ inventory_hostname in matriarch_member_hosts
             and (matriarch_store_kind == 'external') != (matriarch_settings | intersect(['zookeeper', 'etcd3', 'consul']) | length > 0) }}
        text: >-
          Either list the store's servers in the group matriarch_zookeeper or matriarch_etcd, or describe an existing store in
          matriarch_settings.
      - found: "{{ 'matriarch_members' in group_names and 'matriarch_removed' in group_names }}"
        text: "{{ inventory_hostname }} is in both matriarch_members and matriarch_removed."
      - found: >-
          {{ matriarch_store_kind == 'etcd' and ['store', 'etcd_root'] | select('in', matriarch_secrets) | map('extract', matriarch_secrets)
             | map('string') | select('search', '[ \t\r\n]') | list | length > 0 }}
        text: The passwords store and etcd_root must not contain white space, because etcdctl would cut them there.
      - found: "{{ prepare_changed | length > 0 }}"
        text: "{{ inventory_hostname }} was set up with {{ prepare_changed | to_json }}, which this playbook cannot change."
      - found: "{{ prepare_record.credentials | default(prepare_credentials_id) != prepare_credentials_id }}"
        text: >-
          {{ matriarch_credentials_directory }} does not contain the credentials that {{ inventory_hostname }} was set up with.
          Restore that directory, or set matriarch_credentials_directory.

- name: Look for data that does not belong to this cluster
  ansible.builtin.script: other-data.sh {{ matriarch_data_directory | quote }} {{ prepare_new_roles | join(' ') }}
  register: prepare_other_data
  check_mode: false
  changed_when: false
  when: prepare_new_roles | length > 0

- name: Refuse a host that has other data
  ansible.builtin.fail:
    msg: >-
      {{ inventory_hostname }} has data or a configuration that this playbook did not create:
      {{ prepare_other_data.stdout_lines | join(', ') }}. No host has been changed. Use another host, or remove these files
      yourself. For a Patroni cluster, use the playbook replace_patroni.
  when: prepare_other_data.stdout | default('') | trim | length > 0

- name: Check the members of a running cluster
  when: survivors | length > 0
  run_once: true # noqa: run-once[task]
  vars:
    survivors: "{{ matriarch_member_hosts | map('extract', hostvars) | selectattr('prepare_was_member') | map(attribute='inventory_hostname') | list }}"
    configuration: >-
      {{ prepare_configuration.results | selectattr('rc', 'eq', 0) | map(attribute='stdout') | map('from_json') | first | default({}) }}
  block:
    # This fails on a host whose installation was interrupted, and on all hosts while the cluster is down. The rest of the playbook
    # may repair both. A member that cannot reach the store lists only itself.
    - name: List the members
      ansible.builtin.command: "{{ matriarch_command }} list --format json"
      delegate_to: "{{ item }}"
      loop: "{{ survivors }}"
      register: prepare_list
      check_mode: false
      changed_when: false
      failed_when: false

    - name: Refuse to lock out a member that the inventory does not list
      ansible.builtin.fail:
        msg: >-
          The cluster has members that are not in the inventory: {{ unlisted | join(', ') }}. List them in matriarch_members, or in
          matriarch_removed to remove them.
      when: unlisted | length > 0
      vars:
        unlisted: >-
          {{ prepare_list.results | selectattr('rc', 'eq', 0) | map(attribute='stdout') | map('from_json')
             | flatten | map(attribute='Member') | unique
             | reject('in', matriarch_member_hosts + groups.matriarch_removed | default([])) | list }}

    - name: Read the dynamic configuration
      ansible.builtin.command: "{{ matriarch_command }} show-config --format json"
      delegate_to: "{{ item }}"
      loop: "{{ survivors }}"
      register: prepare_configuration
      check_mode: false
      changed_when: false
      failed_when: false

    - name: Refuse to interfere with manual maintenance
      ansible.builtin.fail:
        msg: The cluster is paused. Run `matriarch resume` first.
      when: configuration.pause | default(false) | bool

    - name: Refuse to remove all parameters because a variable is missing
      ansible.builtin.fail:
        msg: >-
          matriarch_parameters is not defined, but the cluster has the parameters {{ present | join(', ') }}. Check that Ansible finds
          your group_vars. To remove these parameters, set matriarch_parameters to {}.
      when: matriarch_parameters is undefined and present | length > 0
      vars:
        present: >-
          {{ configuration.postgresql.parameters | default({})
             | reject('in', matriarch_all_parameters | list + matriarch_fast_parameters | list) | list }}
