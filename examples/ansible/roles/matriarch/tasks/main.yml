---
# Without its packages, users and certificates, nothing on a new host can be compared with the inventory.
- name: Skip a proxy that is down, and in check mode a host that is not set up yet
  ansible.builtin.meta: end_host
  when: >-
    prepare_is_down | default(false)
    or ansible_check_mode and (prepare_new_roles | default([]) | length > 0 or prepare_lacks_certificate | default(false))
