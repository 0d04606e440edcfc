---
patroni_rows: "{{ patroni_list.stdout | from_json }}"
patroni_is_leader: "{{ patroni_rows | selectattr('Member', 'eq', patroni_name) | selectattr('Role', 'search', 'Leader') | list | length > 0 }}"
patroni_wait: "{{ matriarch_wait }} {{ ansible_play_hosts_all | map('extract', hostvars, 'patroni_name') | map('quote') | join(' ') }}"
patroni_keeps_unit: "{{ matriarch_patroni_keep_unit | bool }}"
patroni_agent_unit: "{{ matriarch_patroni_unit if patroni_keeps_unit else 'matriarch' }}"
patroni_drop_in: /etc/systemd/system/{{ matriarch_patroni_unit | regex_replace('[.]service$', '') }}.service.d/zz-matriarch.conf
patroni_link: /usr/local/sbin/patroni
