---
# In three steps, so that an agent finds a file and passwords that match whenever it starts.
- name: Name the new store, with the copies of its passwords
  ansible.builtin.include_role:
    name: matriarch.postgresql.member
    tasks_from: configure
  vars:
    member_content: "{{ matriarch_present_file | matriarch.postgresql.with_store(migration_staged_section, matriarch_store_plugin) }}"

- name: Install the new store's passwords
  ansible.builtin.copy:
    content: "{{ matriarch_secret }}\n"
    dest: /etc/matriarch/secrets/{{ item }}
    owner: postgres
    group: postgres
    mode: "0600"
  loop: "{{ migration_secrets }}"
  no_log: true
  diff: false

- name: Name the new store, with its installed passwords
  ansible.builtin.include_role:
    name: matriarch.postgresql.member
    tasks_from: configure
  vars:
    member_content: "{{ matriarch_present_file | matriarch.postgresql.with_store(migration_section, matriarch_store_plugin) }}"

- name: Find out whether the agent is running now
  ansible.builtin.command: systemctl is-active matriarch # noqa: command-instead-of-module
  register: migration_agent
  changed_when: false
  failed_when: false

- name: Wait until the running agent is in the new store
  ansible.builtin.command: "{{ matriarch_wait }} {{ inventory_hostname | quote }}"
  changed_when: false
  when: migration_agent.stdout == 'active'

# The command refuses a store that the cluster has not left, and one whose leader key has not expired. It runs on each
# member, because after a manual migration only some may have had the old file.
- name: Remove the old keys, now that every member has the new file
  ansible.builtin.command:
    cmd: "{{ matriarch_command }} store clear -c {{ migration_directory }}/old.yml --force"
    removes: "{{ migration_directory }}/old.yml"
  throttle: 1
  register: migration_clear
  changed_when: migration_clear.stdout.endswith('removed')
  failed_when: migration_clear.rc != 0 and 'holds no keys' not in migration_clear.stderr
  until: "'still holds the leader key' not in migration_clear.stderr"
  retries: "{{ matriarch_timeout | int // 5 }}"
  delay: 5
