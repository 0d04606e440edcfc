---
- name: Install Matriarch from the repository
  when: matriarch_repository | length > 0
  block:
    - name: Install the repository's key
      ansible.builtin.copy:
        src: "{{ matriarch_repository_key }}"
        dest: /etc/apt/keyrings/matriarch.asc
        mode: "0644"

    - name: Add the repository
      ansible.builtin.copy:
        content: "deb [signed-by=/etc/apt/keyrings/matriarch.asc] {{ matriarch_repository }}/apt ./\n"
        dest: /etc/apt/sources.list.d/matriarch.list
        mode: "0644"

    - name: Read the installed version
      ansible.builtin.command: dpkg-query --show --showformat '${db:Status-Status} ${Version}' matriarch
      register: package_installed
      check_mode: false
      changed_when: false
      failed_when: false

    # In check mode, apt does not update its lists and so cannot find the package.
    - name: Report that the package would be installed
      ansible.builtin.debug:
        msg: matriarch {{ matriarch_version }} would be installed.
      changed_when: true
      when: ansible_check_mode and not package_is_current

    - name: Install the package
      ansible.builtin.apt:
        name: matriarch{{ '=' ~ matriarch_version if matriarch_version else '' }}
        update_cache: true
        allow_downgrade: "{{ 'downgrade:' in matriarch_allow_removal }}"
        install_recommends: false
      when: not ansible_check_mode and not package_is_current

- name: Install Matriarch from a file
  when: matriarch_package_file | length > 0
  block:
    - name: Copy the package
      ansible.builtin.copy:
        src: "{{ matriarch_package_path }}"
        dest: /var/cache/matriarch.deb
        mode: "0644"
      diff: false
      register: package_copy

    - name: Update the package lists for its dependencies # noqa: no-handler
      ansible.builtin.apt:
        update_cache: true
      when: package_copy is changed

    - name: Install the copied package
      ansible.builtin.apt:
        deb: /var/cache/matriarch.deb
        allow_downgrade: "{{ 'downgrade:' in matriarch_allow_removal }}"
        install_recommends: false
      when: not (ansible_check_mode and package_copy is changed)
