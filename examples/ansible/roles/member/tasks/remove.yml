---
- name: Remove a member that this playbook has set up
  when: prepare_was_member
  vars:
    staying: "{{ matriarch_member_hosts | map('extract', hostvars) | selectattr('prepare_was_member') | map(attribute='inventory_hostname') | list }}"
  block:
    - name: Refuse to remove the last member that has the data
      ansible.builtin.assert:
        that: staying | length > 0
        fail_msg: Add the new members first, and remove the old ones in a second run.
        quiet: true

    - name: Find out whether the agent is still running
      ansible.builtin.command: systemctl is-active matriarch # noqa: command-instead-of-module
      register: member_agent
      check_mode: false
      changed_when: false
      failed_when: false

    # Once it has stopped, waiting would keep the next play from repairing the remaining members.
    - name: Wait until the remaining members are healthy
      ansible.builtin.command: "{{ matriarch_wait }} {{ staying | map('quote') | join(' ') }}"
      delegate_to: "{{ staying | first | default(inventory_hostname) }}"
      changed_when: false
      when: member_agent.stdout != 'inactive'

    # The leader's agent switches over before it stops.
    - name: Stop the agent and PostgreSQL
      ansible.builtin.systemd:
        name: matriarch
        state: stopped
        enabled: false
      register: member_stop

    - name: Delete the passwords and the key, and keep the data
      ansible.builtin.file:
        path: "{{ item }}"
        state: absent
      loop: [/etc/matriarch/secrets, /etc/matriarch/member.key, "{{ matriarch_data_directory }}.matriarch/pgpass"]
