---
- name: Write the configuration file
  ansible.builtin.copy:
    content: |
      # Written by the Ansible collection matriarch.postgresql, which overwrites changes.
      {{ member_content | default(member_configuration) | to_nice_yaml(indent=2, sort_keys=false) }}
    dest: "{{ matriarch_file }}"
    owner: postgres
    group: postgres
    mode: "0600"
    validate: matriarch validate %s
  register: member_file

- name: Reload the agent if its files have changed
  ansible.builtin.script: reload.sh {{ member_stamp }}
  register: member_reload
  changed_when: member_reload.stdout | trim | length > 0
