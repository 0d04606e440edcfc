---
- name: Write the operator's file on the control node
  when: matriarch_operator_file | length > 0
  run_once: true # noqa: run-once[task]
  delegate_to: localhost
  become: false
  vars:
    # An inventory's ansible_become would override the keyword.
    ansible_become: false
    # Two inventories can give their clusters the same name. The identifier survives a move, and the path a new cluster.
    marks:
      - "# Credentials: {{ matriarch_credentials_directory | realpath | to_json }}"
      - "# Identifier: {{ lookup('ansible.builtin.file', matriarch_credentials_directory ~ '/id', errors='ignore') }}"
    is_foreign: >-
      {{ matriarch_operator_path is file and not lookup('ansible.builtin.file', matriarch_operator_path).splitlines() | intersect(marks) }}
  block:
    - name: Keep an operator's file that is not this cluster's
      ansible.builtin.set_fact:
        member_operator_warning: >-
          WARNING: {{ matriarch_operator_path }} was not written for this cluster, and is left as it is. Delete it, or set
          matriarch_operator_file to another name.
      when: is_foreign | bool

    - name: Create the directory of clusters
      ansible.builtin.command:
        cmd: mkdir -p -m 700 {{ matriarch_operator_path | dirname | quote }}
        creates: "{{ matriarch_operator_path | dirname }}"

    - name: Read the secrets for the operator's file
      ansible.builtin.set_fact:
        member_secret_texts: "{{ member_secret_texts | default({}) | combine({item: matriarch_secret | string}) }}"
      loop: "{{ member_secrets }}"
      no_log: true

    - name: Write the operator's file
      ansible.builtin.copy:
        content: |
          # Written by the Ansible collection matriarch.postgresql, which overwrites changes.
          {{ marks[0] }}
          {{ marks[1] }}
          {{ member_configuration
             | matriarch.postgresql.operator_settings(matriarch_store_plugin, matriarch_tls_directory | realpath,
                                                      matriarch_credentials_directory | realpath, member_secret_texts)
             | to_nice_yaml(indent=2, sort_keys=false) }}
        dest: "{{ matriarch_operator_path }}"
        mode: "0600"
      no_log: true
      diff: false
      when: not is_foreign | bool
