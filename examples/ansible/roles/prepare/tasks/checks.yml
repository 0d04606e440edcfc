---
# First, because all other differences from the host's record follow from this one.
- name: Refuse a host of another cluster
  ansible.builtin.fail:
    msg: >-
      {{ inventory_hostname }} belongs to the cluster {{ prepare_record.permanent.name }}, which this playbook cannot change, and the
      playbook puts only one cluster on a host. No host has been changed. Correct matriarch_name, or use another host.
      {% if 'matriarch_zookeeper' in group_names %}To share that cluster's ZooKeeper, replace the group matriarch_zookeeper with the
      variables matriarch_shared_zookeeper and matriarch_shared_credentials, as docs/tasks/ansible-clusters.md describes.
      {% elif 'matriarch_etcd' in group_names %}The playbook cannot share its etcd between clusters, only its ZooKeeper.{% endif %}
  when: prepare_record.permanent.name | default(matriarch_name) | string != matriarch_name | string

- name: Refuse an inventory that describes no valid cluster
  ansible.builtin.fail:
    msg: "{{ problems | selectattr('found') | map(attribute='text') | join(' ') }}"
  when: problems | selectattr('found') | list | length > 0
  vars:
    ipv4: ([0-9]{1,3}[.]){3}[0-9]{1,3}$
    is_store_server: "{{ inventory_hostname in matriarch_store_hosts }}"
    store_path: "{{ prepare_present[matriarch_store_kind ~ '_path'] | default(matriarch_store_path) }}"
    problems:
      - found: "{{ matriarch_address is not match(ipv4) }}"
        text: Set matriarch_address to the IPv4 address of {{ inventory_hostname }}.
      - found: "{{ matriarch_name is not match('[A-Za-z0-9][A-Za-z0-9_-]*$') }}"
        text: matriarch_name may contain only letters, digits, hyphens and underscores.
      - found: "{{ matriarch_data_directory is not match('/.*[^/]$') }}"
        text: matriarch_data_directory must be an absolute path that does not end with a slash.
      - found: "{{ matriarch_store_directory is not match('(/[A-Za-z0-9_][A-Za-z0-9_.-]*)*$') }}"
        text: >-
          matriarch_store_directory must be an absolute path of letters, digits, dots, hyphens and underscores that does not end with
          a slash.
      - found: "{{ matriarch_store_directory is match('/(home|root|etc|usr|boot|run|tmp|var/tmp)(/|$)') }}"
        text: matriarch_store_directory must not be below /home, /root, /etc, /usr, /boot, /run, /tmp or /var/tmp.
      - found: "{{ is_store_server and store_path != matriarch_store_path }}"
        text: >-
          The store's server on {{ inventory_hostname }} keeps its data in {{ store_path }}, and this playbook does not move it to
          {{ matriarch_store_path }}. Give matriarch_store_directory its former value for this host, or move the data yourself, as
          "Managing a cluster with Ansible" in the manual describes.
      - found: >-
          {{ is_store_server and matriarch_store_directory | length > 0 and store_path == matriarch_store_path
             and ('has_store_directory' not in prepare_present or matriarch_store_kind ~ '_path_is_missing' in prepare_present) }}
        text: >-
          {{ matriarch_store_path if 'has_store_directory' in prepare_present else matriarch_store_directory }} does not exist on
          {{ inventory_hostname }}. Mount the store's disk first. If the disk is new, create that directory.
      - found: "{{ matriarch_store_kind == 'zookeeper' and groups.matriarch_etcd | default([]) | length > 0 }}"
        text: Use either the group matriarch_zookeeper or the group matriarch_etcd. For a migration, list only the new store.
      - found: "{{ matriarch_shared_zookeeper is string or matriarch_shared_zookeeper | map('string') | reject('match', ipv4) | list | length > 0 }}"
        text: matriarch_shared_zookeeper must be a list of IPv4 addresses without ports, such as ["10.0.0.1", "10.0.0.2", "10.0.0.3"].
      - found: "{{ matriarch_shared_zookeeper | length > 0 and matriarch_store_hosts | length > 0 }}"
        text: A cluster with matriarch_shared_zookeeper has no servers of its own. Remove the group matriarch_zookeeper or matriarch_etcd.
      - found: "{{ matriarch_shared_credentials | length > 0 and not matriarch_shared_zookeeper }}"
        text: matriarch_shared_credentials requires matriarch_shared_zookeeper.
      - found: >-
          {{ matriarch_shared_zookeeper | length > 0
             and (((matriarch_shared_path ~ '/ca.key') is not file) if matriarch_shared_credentials else not matriarch_certificate_directory) }}
        text: >-
          Set matriarch_shared_credentials to the directory with ca.crt and ca.key of the cluster that runs the ensemble. A relative
          path begins at {{ inventory_dir }}.
      - found: "{{ matriarch_shared_credentials | length > 0 and matriarch_shared_path | realpath == matriarch_credentials_directory | realpath }}"
        text: The cluster would use the credentials of the one that runs the ensemble. Give it a matriarch_name of its own.
      # As with a copy of another cluster's inventory. The new hosts would try to join that cluster.
      - found: >-
          {{ matriarch_shared_zookeeper | length > 0 and matriarch_operator_file | length > 0 and matriarch_operator_path is file
             and not matriarch_member_hosts | map('extract', hostvars, 'prepare_was_member') | select | list }}
        text: >-
          All members are new, but {{ matriarch_operator_path }} shows that a cluster of this name exists. Choose another
          matriarch_name. If that cluster is gone, delete the file.
      - found: "{{ matriarch_postgresql_repository is not match('$|[a-z+]+:[^ ]+( +[^ ]+)+$') }}"
        text: matriarch_postgresql_repository must be a URL, a suite and its components, such as "https://HOST/apt bookworm-pgdg main".
      - found: "{{ matriarch_postgresql_repository | length > 0 and matriarch_postgresql_repository_key is not file }}"
        text: Put the public key of matriarch_postgresql_repository into {{ matriarch_postgresql_repository_key }}.
      - found: "{{ matriarch_store_hosts | length not in [0, 3, 5] }}"
        text: The store needs three or five servers.
      - found: >-
          {{ inventory_hostname in matriarch_member_hosts
             and (matriarch_store_kind == 'external') != (matriarch_settings | matriarch.postgresql.store_section(matriarch_store_plugin) | length > 0) }}
        text: >-
          Either list the store's servers in the group matriarch_zookeeper or matriarch_etcd, or describe an existing store in
          matriarch_settings. For a store of your own plugin, also put the name of its section into matriarch_store_plugin.
      - found: "{{ 'matriarch_members' in group_names and 'matriarch_removed' in group_names }}"
        text: "{{ inventory_hostname }} is in both matriarch_members and matriarch_removed."
      - found: >-
          {{ matriarch_store_kind == 'etcd' and ['store', 'etcd_root'] | select('in', matriarch_secrets) | map('extract', matriarch_secrets)
             | map('string') | select('search', '[ \t\r\n]') | list | length > 0 }}
        text: The passwords store and etcd_root must not contain white space, because etcdctl would cut them there.
      - found: "{{ prepare_changed | difference(prepare_store_keys) | length > 0 }}"
        text: "{{ inventory_hostname }} was set up with {{ prepare_changed | to_json }}, which this playbook cannot change."
      - found: "{{ prepare_has_other_store | bool and prepare_for != 'migrate_store' and not prepare_was_migrating }}"
        text: >-
          {{ inventory_hostname }} was set up with another store: {{ prepare_record.permanent.store | default('') }}
          {{ prepare_record.permanent.store_servers | default([]) | join(' ') }}. To move the cluster, run the playbook
          matriarch.postgresql.migrate_store.
      - found: "{{ prepare_was_migrating and (prepare_for != 'migrate_store' or prepare_has_other_store | bool) }}"
        text: >-
          A migration to the store {{ prepare_record.permanent.store | default('') }} has not finished. Run the playbook
          matriarch.postgresql.migrate_store again, with that store in the inventory. If it cannot finish, see "Moving to another store"
          in docs/tasks/ansible.md.
      - found: >-
          {{ inventory_hostname in matriarch_store_hosts
             and prepare_stores[matriarch_store_kind] | default(prepare_permanent.store_servers) != prepare_permanent.store_servers }}
        text: >-
          {{ inventory_hostname }} runs {{ matriarch_store_kind }} with the servers
          {{ prepare_stores[matriarch_store_kind] | default([]) | join(' ') }}, which this playbook cannot change. If you have changed
          or erased them by hand, correct store_servers and stores in /etc/ansible/facts.d/matriarch.fact.
      - found: >-
          {{ prepare_for == 'migrate_store' and prepare_new_roles | difference(['matriarch_' ~ matriarch_store_kind]) | length > 0
             or prepare_for == 'patch' and prepare_new_roles | length > 0
             or prepare_for == 'settings' and (prepare_new_roles | length > 0
                                               or ('pgbouncer' in prepare_roles) != ('pgbouncer' in prepare_present)
                                               or 'keepalived' in prepare_roles and ('virtual_source' in prepare_present) != matriarch_virtual_source | bool
                                               or 'keepalived' in prepare_roles and prepare_present.address | default('') != matriarch_virtual_address)
             or prepare_for != 'cluster' and 'matriarch_removed' in group_names and 'has_agent' in prepare_present }}
        text: The inventory changes what {{ inventory_hostname }} runs. Apply that with the playbook matriarch.postgresql.cluster.
      - found: "{{ (matriarch_virtual_address | length > 0 or matriarch_pgbouncer | bool) and not matriarch_haproxy_hosts }}"
        text: matriarch_virtual_address and matriarch_pgbouncer require hosts in the group matriarch_haproxy.
      - found: "{{ matriarch_virtual_source | bool and not matriarch_virtual_address }}"
        text: matriarch_virtual_source requires matriarch_virtual_address.
      - found: >-
          {{ matriarch_virtual_address == matriarch_address
             or 'keepalived' in prepare_roles and ('interface' not in prepare_present or matriarch_virtual_address is not match(ipv4)) }}
        text: matriarch_virtual_address must be an unused IPv4 address in a subnet of the proxies, without a prefix length.
      - found: >-
          {{ (matriarch_roles + matriarch_databases) | length > 0 and not 'community.postgresql' | matriarch.postgresql.is_installed }}
        text: >-
          matriarch_roles and matriarch_databases require the collection community.postgresql. Install the package ansible, or run
          `ansible-galaxy collection install community.postgresql`.
      - found: "{{ matriarch_roles | map(attribute='name') | intersect(['postgres', 'replicator', 'matriarch_pooler']) | length > 0 }}"
        text: The roles postgres, replicator and matriarch_pooler belong to the playbook. Remove them from matriarch_roles.
      - found: >-
          {{ matriarch_roles | selectattr('password', 'defined') | map(attribute='password') | map('default', none, true)
             | reject('string') | reject('vault_encrypted') | list | length > 0 }}
        text: Each password in matriarch_roles must be a text that is not empty. Put a number in quotes, or omit the password.
      - found: "{{ matriarch_pgbouncer_settings | intersect(['listen_addr', 'listen_port', 'admin_users', 'auth_file']) | length > 0 }}"
        text: The hooks depend on listen_addr, listen_port, admin_users and auth_file. Remove them from matriarch_pgbouncer_settings.
      - found: >-
          {{ 'address_responds' in prepare_present and matriarch_virtual_address is match(ipv4) and matriarch_virtual_address not in
             ansible_play_hosts | map('extract', hostvars, 'prepare_present') | map(attribute='address', default='') | list }}
        text: >-
          A host already has the address {{ matriarch_virtual_address }}. Choose an unused matriarch_virtual_address, or list that host
          in matriarch_removed if it is a former proxy.
      - found: "{{ matriarch_pg_hba | length > 0 and matriarch_settings.postgresql.pg_hba is defined }}"
        text: postgresql.pg_hba in matriarch_settings replaces all rules. Move those of matriarch_pg_hba there.
      - found: >-
          {{ matriarch_pgbouncer | bool and matriarch_settings.postgresql | default({}) | intersect(['hold_clients', 'release_clients']) | length > 0 }}
        text: matriarch_pgbouncer sets the hooks hold_clients and release_clients. Remove them from matriarch_settings.
      - found: "{{ prepare_record.credentials | default(prepare_credentials_id) != prepare_credentials_id }}"
        text: >-
          {{ matriarch_credentials_directory }} does not contain the credentials that {{ inventory_hostname }} was set up with.
          Restore that directory, or set matriarch_credentials_directory.

- name: Check that the shared ZooKeeper is that of the given certificate authority
  ansible.builtin.script:
    cmd: >-
      try-ensemble.py {{ lookup('ansible.builtin.file', directory ~ '/ca.crt') | b64encode }} {{ matriarch_shared_zookeeper | join(' ') }}
    executable: /usr/bin/python3
  vars:
    directory: "{{ matriarch_shared_path if matriarch_shared_credentials else matriarch_certificate_directory }}"
  check_mode: false
  changed_when: false
  when: matriarch_shared_zookeeper | length > 0 and inventory_hostname in matriarch_member_hosts

- name: Look for data that does not belong to this cluster
  ansible.builtin.script: other-data.sh {{ matriarch_data_directory | quote }} {{ matriarch_store_path | quote }} {{ prepare_new_roles | join(' ') }}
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

# These fail on a host whose installation was interrupted, and on all hosts while the cluster is down. The rest of the playbook
# may repair both. A member that cannot reach the store lists only itself.
- name: Read the members and the dynamic configuration
  ansible.builtin.command: "{{ matriarch_command }} {{ item }} --format json"
  loop: "{{ ['list', 'show-config'] if prepare_was_member and 'matriarch_members' in group_names else [] }}"
  register: prepare_answers
  check_mode: false
  changed_when: false
  failed_when: false

- name: Announce the replication mode
  ansible.builtin.debug:
    msg: "{{ matriarch_mode_announcement }} To keep replication asynchronous, stop now and set synchronous_mode: false in matriarch_dynamic_settings."
  run_once: true # noqa: run-once[task]
  when:
    - prepare_for != 'patch'
    - prepare_configuration | length > 0
    - prepare_configuration.synchronous_mode | default(none) is none
    - matriarch_dynamic_settings.synchronous_mode | default(none) is none

- name: Refuse what does not fit the running cluster
  ansible.builtin.fail:
    msg: "{{ problems | selectattr('found') | map(attribute='text') | join(' ') }}"
  run_once: true # noqa: run-once[task]
  when: problems | selectattr('found') | list | length > 0
  vars:
    rows: "{{ prepare_member_answers | selectattr('item', 'eq', 'list') | map(attribute='stdout') | map('from_json') | flatten }}"
    unlisted: "{{ rows | map(attribute='Member') | unique | reject('in', matriarch_member_hosts + groups.matriarch_removed | default([])) | list }}"
    forgotten: >-
      {{ rows | map(attribute='Missing members', default=[]) | flatten | map(attribute='name') | unique | reject('in', matriarch_member_hosts) | list }}
    parameters: >-
      {{ prepare_configuration.postgresql.parameters | default({}) | reject('in', matriarch_all_parameters | list + matriarch_fast_parameters | list) | list }}
    scripts: >-
      {{ prepare_configuration.postgresql | default({}) | combine(matriarch_dynamic_settings.postgresql | default({})) | dict2items | selectattr('value')
         | map(attribute='key') | intersect(['callbacks', 'hold_clients', 'release_clients']) }}
    problems:
      - found: "{{ unlisted | length > 0 }}"
        text: >-
          The cluster has members that are not in the inventory: {{ unlisted | join(', ') }}. List them in matriarch_members, or in
          matriarch_removed to remove them.
      - found: "{{ prepare_for != 'cluster' and forgotten | length > 0 }}"
        text: >-
          The cluster has missing members that are not in the inventory: {{ forgotten | join(', ') }}. List them in matriarch_members,
          or remove them with the playbook matriarch.postgresql.cluster.
      - found: "{{ prepare_configuration.pause | default(false) | bool and not prepare_was_migrating }}"
        text: The cluster is paused. Run `matriarch resume` first.
      - found: "{{ matriarch_parameters is undefined and parameters | length > 0 }}"
        text: >-
          matriarch_parameters is not defined, but the cluster has the parameters {{ parameters | join(', ') }}. Check that Ansible finds
          your group_vars. To remove these parameters, set matriarch_parameters to {}.
      - found: "{{ matriarch_pgbouncer | bool and scripts | length > 0 }}"
        text: >-
          The scripts for pgbouncer would override {{ scripts | join(' and ') }} of the dynamic configuration. Set that to null in
          matriarch_dynamic_settings.postgresql, and move your callbacks to matriarch_settings.
