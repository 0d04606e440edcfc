---
- name: Create the directory for local facts
  ansible.builtin.file:
    path: /etc/ansible/facts.d
    state: directory
    mode: "0755"

# Only a migration changes what is permanent. It sets prepare_is_migrating.
- name: Write the host's record
  ansible.builtin.copy:
    dest: /etc/ansible/facts.d/matriarch.fact
    content: "{{ record | to_nice_json }}\n"
    mode: "0644"
  vars:
    record:
      roles: "{{ prepare_record.roles | default([]) + prepare_new_roles }}"
      permanent: "{{ prepare_record.permanent if prepare_has_other_store | bool and prepare_is_migrating is undefined else prepare_permanent }}"
      stores: >-
        {{ prepare_stores | combine({matriarch_store_kind: prepare_permanent.store_servers} if inventory_hostname in matriarch_store_hosts else {}) }}
      migrating: "{{ prepare_is_migrating | default(prepare_was_migrating) }}"
      credentials: "{{ prepare_credentials_id }}"
      fast_failover: "{{ matriarch_is_fast | bool }}"
