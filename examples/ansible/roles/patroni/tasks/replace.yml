---
- name: Find out whether the member already runs Matriarch
  ansible.builtin.script: runs-matriarch.sh matriarch {{ matriarch_patroni_unit | quote }}
  register: patroni_agent
  check_mode: false
  changed_when: false

- name: Upgrade an agent that runs an older program than the installed one
  when: patroni_agent.stdout | trim | length > 0
  block:
    - name: Upgrade the agent while PostgreSQL keeps running
      ansible.builtin.command: "{{ matriarch_command }} upgrade agent"
      register: patroni_upgrade
      changed_when: "'was upgraded from' in patroni_upgrade.stdout"

    - name: Wait until all members are healthy again # noqa: no-handler
      ansible.builtin.command: "{{ patroni_wait }}"
      changed_when: false
      when: patroni_upgrade is changed

- name: Replace Patroni on the member
  when: patroni_agent.stdout | trim | length == 0
  block:
    - name: Wait until the cluster is healthy
      ansible.builtin.command: "{{ patroni_wait }}"
      changed_when: false

    - name: Find out whether the member is the leader now
      ansible.builtin.command: "{{ matriarch_command }} list --format json -c {{ matriarch_patroni_file | quote }}"
      register: patroni_list
      check_mode: false
      changed_when: false

    - name: Switch over to another member
      when: patroni_is_leader and patroni_rows | length > 1
      block:
        - name: Switch over
          ansible.builtin.command: "{{ matriarch_command }} switchover --leader {{ patroni_name | quote }} --force"
          changed_when: true

        - name: Wait until the former leader is a standby
          ansible.builtin.command: "{{ patroni_wait }}"
          changed_when: false

    - name: Stop Patroni and its PostgreSQL
      ansible.builtin.systemd:
        name: "{{ matriarch_patroni_unit }}"
        state: stopped
        enabled: "{{ omit if patroni_keeps_unit else false }}"

    - name: Start Matriarch, or return to Patroni
      block:
        - name: Let Patroni's unit run Matriarch
          ansible.builtin.import_tasks: keep_unit.yml
          when: patroni_keeps_unit

        - name: Start Matriarch
          ansible.builtin.systemd:
            name: "{{ patroni_agent_unit }}"
            daemon_reload: true
            state: started
            enabled: "{{ omit if patroni_keeps_unit else true }}"

        - name: Wait until the member has rejoined the cluster
          ansible.builtin.command: "{{ patroni_wait }}"
          changed_when: false
      rescue:
        - name: Stop Matriarch
          ansible.builtin.systemd:
            name: "{{ patroni_agent_unit }}"
            state: stopped
            enabled: "{{ omit if patroni_keeps_unit else false }}"

        - name: Remove the drop-in and the link
          ansible.builtin.file:
            path: "{{ item }}"
            state: absent
          loop: ["{{ patroni_drop_in }}", "{{ patroni_link }}"]
          when: patroni_keeps_unit

        - name: Unmask Matriarch's own unit
          ansible.builtin.systemd:
            name: matriarch
            masked: false
          when: patroni_keeps_unit

        - name: Start Patroni again
          ansible.builtin.systemd:
            name: "{{ matriarch_patroni_unit }}"
            daemon_reload: true
            state: started
            enabled: "{{ omit if patroni_keeps_unit else true }}"

        - name: Report the failure
          ansible.builtin.fail:
            msg: >-
              {{ patroni_name }} did not become healthy with Matriarch, and runs Patroni again.
              See journalctl -u {{ patroni_agent_unit }}.
