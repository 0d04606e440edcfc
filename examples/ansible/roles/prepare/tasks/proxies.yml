---
- name: Find out whether the proxy is reachable
  ansible.builtin.ping:
  register: prepare_ping
  # The connection of an earlier run would wait for a lost host for many minutes.
  timeout: 30
  ignore_errors: true
  ignore_unreachable: true
  any_errors_fatal: false

# If all are down, the next task fails.
- name: Note a proxy that is down while another one serves
  ansible.builtin.set_fact:
    prepare_is_down: true
  when:
    - prepare_ping.ping is undefined
    - matriarch_haproxy_hosts | map('extract', hostvars) | selectattr('prepare_ping', 'defined') | rejectattr('prepare_ping.ping', 'defined')
      | list | length < matriarch_haproxy_hosts | length
