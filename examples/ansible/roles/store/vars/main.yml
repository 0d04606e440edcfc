---
# await-server.sh uses openssl.
store_packages:
  # Not zookeeperd, whose init script does not restart a server that has crashed.
  zookeeper: [zookeeper, openssl]
  etcd: [etcd-server, etcd-client, openssl]
# The files that a server reads only when it starts.
store_files:
  zookeeper: /etc/zookeeper/conf/zoo.cfg /etc/zookeeper/server.pem /etc/zookeeper/ca.pem /etc/systemd/system/zookeeper.service
  etcd: /etc/default/etcd /etc/etcd/ca.crt /etc/etcd/server.crt /etc/etcd/server.key
store_host_files: "{{ matriarch_tls_directory }}/{{ inventory_hostname }}"
# credentials.sh makes the copy, but not in check mode or of the site's certificates.
store_certificate: >-
  {{ store_host_files ~ ('.store.crt' if not matriarch_certificate_directory and (store_host_files ~ '.store.crt') is file else '.crt') }}
store_class_path: "{{ ['slf4j-simple', 'zookeeper', 'netty-codec', 'netty-resolver'] | matriarch.postgresql.each_in('/usr/share/java/{}.jar') | join(':') }}"
