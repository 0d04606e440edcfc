---
- name: Apply the settings
  ansible.builtin.import_tasks: apply.yml

- name: Wait for the first backup, which the schedule starts at once
  ansible.builtin.command: "{{ matriarch_command }} backup list --format json"
  run_once: true # noqa: run-once[task]
  register: cluster_backups
  until: cluster_backups.rc == 0 and cluster_backups.stdout | from_json | length > 0
  retries: "{{ matriarch_timeout | int // 5 }}"
  delay: 5
  changed_when: false
  when: not ansible_check_mode and matriarch_backup_directory | length > 0

- name: Run doctor
  ansible.builtin.command: "{{ matriarch_command }} doctor --quiet"
  register: cluster_doctor
  changed_when: false

- name: Show the warnings of doctor
  ansible.builtin.debug:
    msg: "{{ cluster_doctor.stdout_lines }}"
  when: not ansible_check_mode

- name: Report the result
  ansible.builtin.import_tasks: report.yml
