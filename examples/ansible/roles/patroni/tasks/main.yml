---
- name: Gather the facts that the role needs
  ansible.builtin.setup:
    gather_subset: ["!all", "!min", distribution, pkg_mgr, service_mgr]

# The program needs glibc 2.34.
- name: Refuse an unsupported system
  ansible.builtin.assert:
    that: >-
      system == 'Debian' and release in ['12', '13']
      or system == 'Ubuntu' and release | int >= 22
      or ansible_facts.os_family == 'RedHat' and release in ['9', '10']
    fail_msg: >-
      This host has {{ system }} {{ ansible_facts.distribution_version }}. The playbook needs Debian 12 or 13, Ubuntu 22.04 or later,
      or release 9 or 10 of Red Hat's family. No host has been changed.
    quiet: true
  vars:
    system: "{{ ansible_facts.distribution }}"
    release: "{{ ansible_facts.distribution_major_version }}"

- name: Check the inventory
  ansible.builtin.import_role:
    name: matriarch.postgresql.matriarch
    tasks_from: inventory

- name: Refuse a package for another system
  ansible.builtin.assert:
    that: not matriarch_package_file.endswith('.deb' if ansible_facts.os_family == 'RedHat' else '.rpm')
    fail_msg: "{{ ansible_facts.distribution }} cannot install {{ matriarch_package_file }}. Change matriarch_package_file."
    quiet: true

- name: Read Patroni's configuration file
  ansible.builtin.slurp:
    src: "{{ matriarch_patroni_file }}"
  register: patroni_file
  failed_when: false
  no_log: true

- name: Note the member's name and data directory, and whether it belongs to a Citus cluster
  ansible.builtin.set_fact:
    patroni_name: "{{ (patroni_file.content | default('e30=') | b64decode | from_yaml).name | default('') }}"
    patroni_data: "{{ (patroni_file.content | default('e30=') | b64decode | from_yaml).postgresql.data_dir | default('') }}"
    patroni_has_citus: "{{ (patroni_file.content | default('e30=') | b64decode | from_yaml).citus | default(none) is truthy }}"
  no_log: true

- name: Refuse a host without Patroni's configuration file
  ansible.builtin.assert:
    that: patroni_name | string | length > 0
    fail_msg: "{{ matriarch_patroni_file }} does not exist or has no setting 'name'. Set matriarch_patroni_file."
    quiet: true

- name: Refuse a member of a Citus cluster
  ansible.builtin.assert:
    that: not patroni_has_citus
    fail_msg: "{{ matriarch_patroni_file }} has a section 'citus'. Matriarch does not support Citus, so keep Patroni."
    quiet: true

- name: Refuse a unit with the variables of a Citus cluster
  ansible.builtin.script: refuse-citus.sh {{ matriarch_patroni_unit | quote }}
  check_mode: false
  changed_when: false

- name: Read Patroni's copy of the dynamic configuration
  ansible.builtin.slurp:
    src: "{{ patroni_data }}/patroni.dynamic.json"
  register: patroni_dynamic
  failed_when: false
  no_log: true

- name: Announce the replication mode
  ansible.builtin.debug:
    msg: "{{ matriarch_mode_announcement }} To keep replication asynchronous, run `patronictl edit-config -s synchronous_mode=false`."
  run_once: true # noqa: run-once[task]
  when: (patroni_dynamic.content | default('e30=') | b64decode | from_json).synchronous_mode | default(none) is none

- name: Install Matriarch
  ansible.builtin.import_role:
    name: matriarch.postgresql.package
  # On Ubuntu, apt would restart each service that uses an outdated library, and thus Patroni on all members at once.
  environment:
    NEEDRESTART_SUSPEND: "1"

- name: Find out whether Matriarch is installed
  ansible.builtin.stat:
    path: /usr/bin/matriarch
    get_checksum: false
  register: patroni_program

- name: Stop here in check mode, because the other checks need the package
  ansible.builtin.meta: end_host
  when: not patroni_program.stat.exists

- name: Compare the units of Patroni and Matriarch
  ansible.builtin.script: compare-units.sh {{ matriarch_patroni_unit | quote }} {{ patroni_agent_unit | quote }}
  check_mode: false
  changed_when: false

- name: Let Matriarch use Patroni's file
  ansible.builtin.file:
    src: "{{ matriarch_patroni_file }}"
    dest: "{{ matriarch_file }}"
    state: link
    follow: false

- name: Run doctor
  ansible.builtin.command: "{{ matriarch_command }} doctor --quiet --format json {{ matriarch_patroni_file | quote }}"
  register: patroni_doctor
  check_mode: false
  changed_when: false
  # Patroni is listening on the ports.
  failed_when: >-
    not patroni_doctor.stdout
    or patroni_doctor.stdout | from_json | selectattr('grade', 'eq', 'error') | rejectattr('area', 'eq', 'ports') | list | length > 0

- name: Show the warnings of doctor, such as unsupported settings
  ansible.builtin.debug:
    msg: "{{ patroni_doctor.stdout | from_json | selectattr('grade', 'eq', 'warning') | map(attribute='finding') | list }}"

- name: List the members
  ansible.builtin.command: "{{ matriarch_command }} list --format json -c {{ matriarch_patroni_file | quote }}"
  register: patroni_list
  check_mode: false
  changed_when: false

- name: Refuse an inventory that differs from the cluster
  ansible.builtin.assert:
    that: running | symmetric_difference(listed) | length == 0
    fail_msg: The cluster has the members {{ running | join(', ') }}, but the inventory's hosts are {{ listed | join(', ') }}.
    quiet: true
  vars:
    running: "{{ patroni_rows | map(attribute='Member') | list }}"
    listed: "{{ matriarch_member_hosts | map('extract', hostvars, 'patroni_name') | map('string') | list }}"

- name: Sort the members into the leader and the standbys
  ansible.builtin.group_by:
    key: patroni_{{ 'leader' if patroni_is_leader else 'standbys' }}
  changed_when: false
