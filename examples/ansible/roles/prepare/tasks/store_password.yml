---
# The store has its own copy of this password, in its users or in the access control lists of its nodes.
- name: Check the store's password
  when: prepare_was_member and matriarch_store_kind != 'external'
  block:
    - name: Read the checksum of the installed password
      ansible.builtin.stat:
        path: /etc/matriarch/secrets/store
      register: prepare_store_password
      no_log: true

    - name: Refuse to change the store's password
      ansible.builtin.fail:
        msg: >-
          The store's password differs from the one on {{ inventory_hostname }}, and this playbook cannot change it. Restore
          {{ matriarch_credentials_directory }}/store or matriarch_secrets.store from /etc/matriarch/secrets/store on that host,
          without ZooKeeper's prefix "matriarch:". To change the password, see docs/tasks/ansible.md.
      vars:
        item: store
        text: "{{ matriarch_secret | regex_replace('^matriarch:', '') }}\n"
        # During a migration, the file may be that for the other store.
        checksums: "{{ [text, 'matriarch:' ~ text] | map('hash', 'sha1') | list }}"
      when: prepare_store_password.stat.exists and prepare_store_password.stat.checksum not in checksums
