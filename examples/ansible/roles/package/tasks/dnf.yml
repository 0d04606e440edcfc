---
- name: Install Matriarch from the repository
  when: matriarch_repository | length > 0
  block:
    - name: Install the repository's key
      ansible.builtin.copy:
        src: "{{ matriarch_repository_key }}"
        dest: /etc/pki/rpm-gpg/matriarch.asc
        mode: "0644"

    - name: Add the repository
      ansible.builtin.yum_repository:
        name: matriarch
        description: Matriarch
        baseurl: "{{ matriarch_repository }}/rpm"
        gpgkey: file:///etc/pki/rpm-gpg/matriarch.asc
        gpgcheck: true
        repo_gpgcheck: true
        mode: "0644"
      register: package_repository

    - name: Install the package
      ansible.builtin.dnf:
        name: matriarch{{ '-' ~ matriarch_version if matriarch_version else '' }}
        update_cache: true
        allow_downgrade: "{{ 'downgrade:' in matriarch_allow_removal }}"
        install_weak_deps: false
      when: not (ansible_check_mode and package_repository is changed)

- name: Install Matriarch from a file
  when: matriarch_package_file | length > 0
  block:
    - name: Copy the package
      ansible.builtin.copy:
        src: "{{ matriarch_package_path }}"
        dest: /var/cache/matriarch.rpm
        mode: "0644"
      diff: false

    # dnf would install an older package without a word.
    - name: Compare the package with the installed one # noqa: command-instead-of-module
      ansible.builtin.command: >-
        rpm --upgrade --test --nodeps {{ '--oldpackage' if 'downgrade:' in matriarch_allow_removal else '' }} /var/cache/matriarch.rpm
      environment:
        LC_ALL: C
      register: package_test
      changed_when: false
      failed_when: package_test.rc != 0 and ('is already installed' not in package_test.stderr or 'is newer' in package_test.stderr)

    # The module would accept an unsigned file only if it did not check the signatures of its dependencies either.
    - name: Install the copied package # noqa: command-instead-of-module
      ansible.builtin.command: dnf --assumeyes --setopt=install_weak_deps=false install /var/cache/matriarch.rpm
      changed_when: true
      when: not ansible_check_mode and package_test.rc == 0
