---
# TCP sends no keepalives while data is unacknowledged, and retransmits it for 15 minutes. A lost proxy's transactions would keep
# their locks that long. The only option for one socket, TCP_USER_TIMEOUT, also ends a session whose peer is merely not reading.
- name: Choose the number of retransmissions
  ansible.builtin.set_fact:
    prepare_retransmissions: "{{ outages | matriarch.postgresql.retransmissions(prepare_least_tcp_retries2) }}"
  vars:
    outages: "{{ [prepare_configuration.retry_timeout | default(none), matriarch_dynamic_settings.retry_timeout | default(none)] }}"
  when: prepare_limits_retransmissions | bool

- name: Limit the kernel's retransmissions
  ansible.builtin.copy:
    content: |
      # Written by the Ansible collection matriarch.postgresql, which overwrites changes.
      {{ prepare_kernel_parameter }} = {{ prepare_retransmissions }}
    dest: "{{ prepare_kernel_file }}"
    mode: "0644"
  when: prepare_limits_retransmissions | bool

- name: Remove the limit on the kernel's retransmissions
  ansible.builtin.file:
    path: "{{ prepare_kernel_file }}"
    state: absent
  when: not prepare_limits_retransmissions | bool

# As at a boot, a value in one of the site's own files takes precedence.
- name: Apply the kernel's parameter
  ansible.builtin.script: apply-parameter.sh {{ prepare_kernel_parameter }} {{ '' if prepare_limits_retransmissions | bool else 15 }}
  register: prepare_kernel
  changed_when: prepare_kernel.stdout_lines | select('match', '[0-9]+$') | unique | list | length > 1
