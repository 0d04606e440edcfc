---
- name: Find the files that have changed since the server started
  ansible.builtin.command: find {{ store_files[matriarch_store_kind] }} -newer /run/{{ matriarch_store_kind }}
  register: store_newer
  changed_when: false

- name: Restart the server and wait for it
  when: store_newer.stdout | default('') | length > 0
  block:
    - name: Restart the server
      ansible.builtin.systemd:
        name: "{{ matriarch_store_kind }}"
        state: restarted
        daemon_reload: true
      register: store_restart

    - name: Wait until the server has joined the others again
      ansible.builtin.script: await-server.sh {{ matriarch_store_kind }} {{ matriarch_address }}
      changed_when: false
