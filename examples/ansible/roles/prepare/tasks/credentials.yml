---
- name: Create the credentials on the control node
  delegate_to: localhost
  become: false
  vars:
    # An inventory's ansible_become would override the keyword.
    ansible_become: false
    credentials: sh {{ (role_path ~ '/files/credentials.sh') | quote }} {{ matriarch_credentials_directory | quote }}
  block:
    - name: Generate the passwords that are missing
      ansible.builtin.command: "{{ credentials }} passwords {{ prepare_passwords | join(' ') }}"
      run_once: true # noqa: run-once[task]
      register: prepare_generated
      changed_when: prepare_generated.stdout | length > 0

    - name: Issue or renew the host's certificate
      ansible.builtin.command: >-
        {{ credentials }} certificate {{ matriarch_name }} {{ inventory_hostname | quote }}
        {{ prepare_certificate_names | unique | join(',') | quote }}
      # The first host creates the certificate authority.
      throttle: 1
      register: prepare_issued
      changed_when: prepare_issued.stdout | length > 0
      when: not matriarch_certificate_directory and inventory_hostname in prepare_certified_hosts

    - name: Issue or renew the certificate for the shared ZooKeeper
      ansible.builtin.command: "{{ credentials }} ensemble {{ matriarch_name }} {{ matriarch_shared_path | quote }}"
      run_once: true # noqa: run-once[task]
      register: prepare_admitted
      changed_when: prepare_admitted.stdout | length > 0
      when: matriarch_shared_credentials | length > 0

    - name: Report that a certificate would be issued, in check mode
      ansible.builtin.set_fact:
        prepare_lacks_certificate: true
      changed_when: true
      when:
        - ansible_check_mode and inventory_hostname in prepare_certified_hosts
        - (matriarch_tls_directory ~ '/' ~ inventory_hostname ~ '.crt') is not file

    - name: Verify the site's certificate for the host
      ansible.builtin.command:
        cmd: openssl verify -CAfile ca.crt -untrusted {{ certificate }} -verify_ip {{ matriarch_address }} -purpose {{ item }} {{ certificate }}
        chdir: "{{ matriarch_certificate_directory }}"
      vars:
        certificate: "{{ (inventory_hostname ~ '.crt') | quote }}"
      loop: [sslserver, sslclient]
      check_mode: false
      changed_when: false
      when: matriarch_certificate_directory | length > 0 and inventory_hostname in prepare_certified_hosts

# With a certificate of another authority, the members and the store's servers would reject each other.
- name: Check that the cluster trusts the member's certificate
  when:
    - prepare_was_member and inventory_hostname in matriarch_member_hosts
    - not prepare_lacks_certificate | default(false)
  block:
    - name: Read the installed certificate authority
      ansible.builtin.slurp:
        src: /etc/matriarch/ca.crt
      register: prepare_authority
      failed_when: false

    - name: Verify the certificate with that authority
      ansible.builtin.command:
        cmd: openssl verify -no_check_time -trusted /dev/stdin -untrusted {{ certificate }} {{ certificate }}
        stdin: "{{ prepare_authority.content | b64decode }}"
      delegate_to: localhost
      become: false
      vars:
        ansible_become: false
        certificate: "{{ (matriarch_tls_directory ~ '/' ~ inventory_hostname ~ '.crt') | quote }}"
      register: prepare_trust
      check_mode: false
      changed_when: false
      failed_when: false
      when: prepare_authority.content is defined

    - name: Refuse a certificate of another authority
      ansible.builtin.fail:
        msg: >-
          /etc/matriarch/ca.crt on {{ inventory_hostname }} does not trust {{ matriarch_tls_directory }}/{{ inventory_hostname }}.crt.
          To change the certificate authority, follow docs/tasks/ansible.md. {{ prepare_trust.stderr }}
      when: prepare_trust.rc | default(0) != 0
