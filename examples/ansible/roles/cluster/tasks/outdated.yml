---
- name: Replace what is outdated, and check the result
  run_once: true # noqa: run-once[task]
  when: not ansible_check_mode
  block:
    - name: Restart the members that run an outdated PostgreSQL or guard, with a switchover
      ansible.builtin.command: "{{ matriarch_command }} restart --switchover --outdated --force --timeout {{ matriarch_timeout }}"
      register: cluster_restart
      changed_when: "'rolling restart is complete' in cluster_restart.stdout"

    - name: Wait until the cluster is healthy
      ansible.builtin.command: "{{ matriarch_wait }} {{ matriarch_member_hosts | map('quote') | join(' ') }}"
      changed_when: false

    - name: Read the versions
      ansible.builtin.command: "{{ matriarch_command }} version -c {{ matriarch_file }}"
      register: cluster_versions
      changed_when: false

    - name: Show the restarts and the versions
      ansible.builtin.debug:
        msg: "{{ ['The cluster ' ~ matriarch_name ~ ' is patched and healthy.'] + cluster_restart.stdout_lines + cluster_versions.stdout_lines }}"
