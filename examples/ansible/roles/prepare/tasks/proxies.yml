---
- name: Find out whether the proxy is reachable
  ansible.builtin.ping:
  register: prepare_ping
  ignore_unreachable: true
  any_errors_fatal: false

# If all are down, the next task fails.
- name: Note a proxy that is down while another one serves
  ansible.builtin.set_fact:
    prepare_is_down: true
  when:
    - prepare_ping is unreachable
    - matriarch_haproxy_hosts | map('extract', hostvars) | map(attribute='prepare_ping', default={}) | reject('unreachable') | list | length > 0
