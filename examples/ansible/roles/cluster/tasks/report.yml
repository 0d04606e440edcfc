---
- name: Report the result
  run_once: true # noqa: run-once[task]
  when: not ansible_check_mode
  block:
    - name: Read the members' roles and versions, and the settings
      ansible.builtin.command: "{{ matriarch_command }} {{ item }}"
      loop: [list --format json, "version -c {{ matriarch_file }}", show-config --format json]
      register: cluster_result
      changed_when: false

    - name: Show what has changed, the versions, and how to connect
      ansible.builtin.debug:
        msg: "{{ lookup('ansible.builtin.template', 'report.j2').splitlines() }}"
