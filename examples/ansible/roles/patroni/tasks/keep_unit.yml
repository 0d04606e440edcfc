---
# The steps of "Keeping the unit" in docs/tasks/patroni.md.
- name: Mask Matriarch's own unit
  ansible.builtin.systemd:
    name: matriarch
    masked: true

- name: Create the directory for the drop-in
  ansible.builtin.file:
    path: "{{ patroni_drop_in | dirname }}"
    state: directory
    mode: "0755"

- name: Install the drop-in
  ansible.builtin.copy:
    src: /usr/share/matriarch/patroni-unit.conf
    remote_src: true
    dest: "{{ patroni_drop_in }}"
    mode: "0644"

- name: Let the command patroni call Matriarch
  ansible.builtin.file:
    src: /usr/bin/matriarch
    dest: "{{ patroni_link }}"
    state: link
    follow: false
