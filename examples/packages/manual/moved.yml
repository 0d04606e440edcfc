# The names that pages and sections had in earlier releases. The site redirects them, and its build checks the targets.
pages:
  ansible.md: tasks/ansible.md
  architecture.md: concepts/architecture.md
  backups.md: tasks/backups.md
  configuration.md: tasks/configuration.md
  consul.md: tasks/consul.md
  elections.md: concepts/elections.md
  etcd.md: tasks/etcd.md
  failures.md: concepts/failures.md
  features.md: reference/features.md
  first-cluster.md: tutorial/first-cluster.md
  glossary.md: reference/glossary.md
  load-balancers.md: tasks/load-balancers.md
  logical-replication.md: tasks/logical-replication.md
  members.md: tasks/members.md
  messages.md: reference/messages.md
  monitoring.md: tasks/monitoring.md
  outages.md: tasks/outages.md
  page.md: tasks/page.md
  passwords.md: tasks/passwords.md
  patroni.md: tasks/patroni.md
  patronictl.md: reference/patronictl.md
  performance.md: reference/performance.md
  planned-work.md: tasks/switchover.md
  releases.md: tasks/releases.md
  replication.md: tasks/replication.md
  rest-api.md: reference/rest-api.md
  restore.md: tasks/restore.md
  safety.md: concepts/safety.md
  scripts.md: tasks/scripts.md
  security.md: tasks/security.md
  settings.md: reference/settings.md
  stalls.md: tasks/stalls.md
  stores.md: tasks/stores.md
  tls.md: tasks/tls.md
  troubleshooting.md: tasks/troubleshooting.md
  upgrades.md: tasks/upgrades.md
  versions.md: reference/versions.md
  zookeeper.md: tasks/zookeeper.md

# The former anchors of each page, under the page's present name. One without a successor leads to the top of the page.
sections:
  tasks/backups.md:
    backups-in-an-archive-of-matriarchs-own: tasks/backups.md#backups-with-the-built-in-archive
    recovery-to-any-moment: tasks/recovery.md
    a-new-cluster-from-the-backup-of-another-tool: tasks/recovery-with-tools.md#a-new-cluster-from-the-backup-of-another-tool
    point-in-time-recovery-pitr: tasks/recovery.md
    recovery-targets: tasks/recovery.md#recovery-targets
    getting-back-one-table: tasks/recovery.md#getting-back-one-table
    a-new-cluster-from-the-archive: tasks/recovery.md#a-new-cluster-from-the-archive
    former-histories: tasks/recovery.md#former-histories
    recovery-with-another-tool: tasks/recovery-with-tools.md
  tasks/configuration.md:
    the-file-and-the-dynamic-configuration: tasks/configuration.md#changing-the-configuration-file
    a-new-cluster: tasks/configuration.md#client-authentication-in-pg_hbaconf
    disk-space: tasks/full-disk.md
    new-copies-of-the-data: tasks/reinitialize.md
    the-configuration-file-and-the-dynamic-configuration: tasks/configuration.md#changing-the-configuration-file
    reinitializing-a-standby: tasks/reinitialize.md
  tasks/consul.md:
    the-catalogue: tasks/consul.md#the-service-catalog
  concepts/elections.md:
    choosing-the-leader-yourself: tasks/failover.md
  concepts/failures.md:
    what-a-failure-costs: concepts/failures.md#downtime-for-each-failure-rto
    on-the-reference-cluster: concepts/failures.md#downtime-for-each-failure-rto
    writes-that-a-failover-lost: tasks/lost-writes.md
  reference/features.md:
    stops-restarts-disks: reference/features.md#failover-and-fencing
    synchronous-replication: tasks/replication.md#data-loss-in-a-failover-rpo
    cascades-and-tags: reference/features.md#areas
    standby-clusters: tasks/sites.md#two-clusters
    different-on-purpose: reference/features.md#intentional-differences
    failures-restarts-and-disks: reference/features.md#failover-and-fencing
    cascading-replication-and-tags: reference/features.md#areas
  tasks/monitoring.md:
    all-clusters-of-a-store: tasks/fleet.md#checking-all-clusters
    who-changed-what: tasks/record.md
    what-the-members-report: tasks/monitoring.md#metrics
  tasks/outages.md:
    what-each-outage-costs: tasks/outages.md#the-effect-of-each-outage
    without-failsafe-mode: tasks/failsafe.md
    with-failsafe-mode: tasks/failsafe.md#turning-on-failsafe-mode
    with-a-majority: tasks/failsafe.md#with-a-majority
    the-store-comes-back-empty: tasks/store-data.md#the-store-comes-back-empty
    the-store-comes-back-with-old-data: tasks/store-data.md#the-store-comes-back-with-old-data
    the-store-comes-back-as-another-clusters: tasks/store-data.md#the-store-comes-back-with-another-clusters-keys
    the-list-of-members: tasks/failsafe.md#the-list-of-members
    the-store-comes-back-with-another-clusters-keys: tasks/store-data.md#the-store-comes-back-with-another-clusters-keys
  tasks/passwords.md:
    restarting-the-agents: tasks/restart.md#restarting-the-agents
  tasks/patroni.md:
    2-replace-the-replicas-one-at-a-time: tasks/patroni.md#2-replace-the-standbys-one-at-a-time
  reference/limitations.md:
    faults-of-matriarch: reference/limitations.md#known-limitations
  reference/patronictl.md:
    commands: reference/patronictl.md#differences
    without-members: reference/patronictl.md#when-no-member-responds
    exit-status: reference/command-line.md#exit-status
  reference/performance.md:
    a-primary-that-cannot-commit: concepts/failures.md#postgresql-or-its-disk-hangs
  tasks/switchover.md:
    daily-work: reference/command-line.md
    a-switchover: tasks/switchover.md#running-a-switchover
    how-long-clients-wait: tasks/load-balancers.md#what-clients-notice
    before-you-act: tasks/what-if.md
    a-pause: tasks/pause.md
    using-pg_ctl: tasks/pause.md#using-pg_ctl
    what-could-delay-it: tasks/switchover-problems.md#what-can-delay-a-switchover
  tasks/replication.md:
    which-commits-survive-a-failover: tasks/replication.md#data-loss-in-a-failover-rpo
    how-long-a-failover-takes: tasks/faster-failover.md#how-long-a-failover-takes
    a-failover-without-waiting-for-the-lease: tasks/faster-failover.md#a-failover-without-waiting-for-the-lease
    zones: tasks/zones.md
    two-sites: tasks/sites.md
    choosing-takeover_after: tasks/faster-failover.md#choosing-takeover_after
    limits-of-takeovers: tasks/faster-failover.md#limits-of-takeovers
    automatic-failback-to-a-preferred-zone: tasks/zones.md#automatic-failback-to-a-preferred-zone
    manual-promotion-in-a-standby-cluster: tasks/sites.md#manual-promotion-in-a-standby-cluster
  concepts/safety.md:
    a-switchover: concepts/safety.md#how-fencing-prevents-split-brain
    a-leader-that-is-replaced-before-its-lease-is-over: concepts/safety.md#a-leader-that-is-replaced-before-its-lease-expires
    how-it-is-tested: reference/evidence.md
    a-disk-that-hangs: concepts/safety.md#how-fencing-prevents-split-brain
    a-promotion-that-fails: concepts/safety.md#synchronous-replication
  tasks/security.md:
    renewals: tasks/passwords.md#when-a-secret-changes
  tasks/stalls.md:
    what-you-see: tasks/stalls.md#what-to-do
  tasks/tls.md:
    renewal: tasks/tls.md#renewing-certificates
  tasks/troubleshooting.md:
    a-disk-fills-with-wal: tasks/full-disk.md#the-disk-is-full-of-wal
    rows-are-missing-after-a-failover: tasks/lost-writes.md
    the-store-is-down-or-unreachable: tasks/outages.md
  tasks/upgrades.md:
    a-new-major-version-of-postgresql: tasks/major-upgrade.md
    the-host: tasks/upgrades.md#rebooting-a-host
    from-release-021: CHANGELOG.md#030-2026-12-30
    from-release-020-and-older: CHANGELOG.md#upgrading-the-agent-from-020-or-older
    from-release-01: CHANGELOG.md#before-you-upgrade-from-01
    a-new-minor-version-of-postgresql: tasks/minor-upgrade.md
    if-it-stops: tasks/minor-upgrade.md#if-the-rolling-restart-stops
    limitations: tasks/minor-upgrade.md#limitations
    outdated-programs: tasks/minor-upgrade.md#outdated-programs
    rolling-back: tasks/major-upgrade.md#rolling-back
  tasks/zookeeper.md:
    sasl-kerberos-and-digest-md5: tasks/zookeeper.md#kerberos-and-sasl
