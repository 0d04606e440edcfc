extension SettingsTable {
    /// A member's own file, without `postgresql`.
    static let file: [SettingRow] = [
        SettingRow("scope", .text, effect: .agentRestart, "The cluster's name, the same on all members."),
        SettingRow(
            "name", .text, effect: .agentRestart, formerly: ["postgresql.name"],
            "This member's name, unique in the cluster."),
        SettingRow(
            "namespace", .text, default: "service", effect: .agentRestart, "The prefix of all keys in the store."),
        SettingRow(
            "site", .text,
            "This member's zone: its rack, data center or region. With synchronous_mode, commits wait for a standby outside the leader's zone."
        ),
        SettingRow(
            "state_dir", .text, effect: .agentRestart, ours: true,
            "The directory for state that must survive a restart of the agent; by default <data_dir>.matriarch."),
        SettingRow(
            "stop_timeout", .duration, least: 1, most: 86_400, ours: true,
            "How long after SIGTERM the agent expects to be killed. It shortens its waits for other members to fit. By default 300s under the packaged unit, 30s under Patroni's unit or one without Type=notify, and 10s without systemd."
        ),
        SettingRow(
            "liveness_file", .text, effect: .agentRestart, ours: true,
            "A file for a container's health check. Its modification time stays in the future unless the agent hangs."),
        SettingRow(
            "guard.executable", .text, effect: .agentRestart, ours: true,
            "The program matriarch-guard; by default the one beside matriarch, else the one in PATH."),
        SettingRow(
            "diverged_data.keep", .number, default: 3, least: 1, most: 1000, ours: true,
            "How many sets of diverged data (WAL or data directories of a former primary) are kept."),
        SettingRow(
            "diverged_data.max_size", .size, default: 107_374_182_400, least: 0, ours: true,
            "How much disk space all diverged data may use. The newest set is always kept."),
        SettingRow(
            "thread_pool_size", .number, default: 5, effect: .agentRestart, unsupported: "there is no thread pool",
            "The number of Patroni's threads."),
        SettingRow(
            "thread_stack_size", .size, default: 524_288, effect: .agentRestart,
            unsupported: "threads have the default stack size",
            "The stack of Patroni's threads."),

        // Sections that plugins check.
        SettingRow(
            "zookeeper", .mapping, effect: .agentRestart, "The servers of a ZooKeeper ensemble, and how to reach them."),
        SettingRow("etcd3", .mapping, effect: .agentRestart, "The servers of an etcd cluster, and how to reach them."),
        SettingRow("consul", .mapping, effect: .agentRestart, "The Consul agent, and how to reach it."),
        SettingRow(
            "embedded", .mapping, effect: .agentRestart, ours: true,
            "A store in a local file, for clusters whose members all run on one host."
        ),
        SettingRow("wal_archive", .mapping, ours: true, "Matriarch's own archive for WAL and base backups."),
        SettingRow(
            "citus", .mapping,
            unsupported: "this member belongs to an ordinary cluster, and pg_dist_node is not updated",
            "The group of a Citus cluster."),

        // What the log looks like.
        SettingRow(
            "log.type", .word(["plain", "json"]), default: "plain", "Lines of text, or one JSON object a line."),
        SettingRow(
            "log.level", .word(levels, synonyms: otherLevels), default: "INFO",
            "The lowest severity that is logged."),
        SettingRow(
            "log.traceback_level", .word(levels, synonyms: otherLevels), default: "ERROR",
            unsupported: "there are no tracebacks",
            "From which level on Patroni adds tracebacks."),
        SettingRow("log.loggers.matriarch", .word(levels, synonyms: otherLevels), "The level of the agent's logger."),
        SettingRow(
            "log.loggers.*", .word(levels, synonyms: otherLevels), unsupported: "the only logger is 'matriarch'",
            "The level of one of Patroni's loggers."),
        SettingRow(
            "log.format", .text, default: "%(asctime)s %(levelname)s: %(message)s",
            "The format of a line, in Python's syntax; for json a list of fields. "
                + "In systemd's journal the default has no time."),
        SettingRow(
            "log.copy_postgresql", .flag, effect: .agentRestart, ours: true,
            "Copy PostgreSQL's log, which can contain SQL, to standard error. By default this is on only in a container: as process 1, or if the variable container is set."
        ),
        SettingRow("log.dateformat", .text, "The format of the timestamp, as in strftime."),
        SettingRow("log.static_fields", .mapping, "Fields that are added to each JSON object."),
        SettingRow(
            "log.deduplicate_heartbeat_logs", .flag, default: false,
            "Omit the periodic status line if nothing has changed."),
        SettingRow(
            "log.max_queue_size", .number, default: 1000, least: 100, most: 1_000_000,
            "How many lines wait for a slow disk before new ones are dropped."),
        SettingRow(
            "log.dir", .text, "The directory of the log file patroni.log; by default the log goes to standard error."),
        SettingRow(
            "log.file_num", .number, default: 4, least: 0, most: 100_000,
            "How many old log files are kept, at least one."),
        SettingRow(
            "log.file_size", .size, default: 25_000_000, least: 1_000_000,
            "The size at which the log file is rotated; 0: never."),
        SettingRow(
            "log.mode", .number, least: 0, most: 0o7777, "The permissions of the log file, such as 0640."),

        // The REST API, and how members and commands use it.
        SettingRow("restapi.listen", .text, "The address and the port of the REST API, host:port."),
        SettingRow(
            "restapi.connect_address", .text,
            "The API's address for other members and load balancers; by default listen."),
        SettingRow(
            "restapi.authentication.username", .text, "The user name that API requests must present to make changes."),
        SettingRow(
            "restapi.authentication.password", .secret, formerly: ["restapi.auth"],
            "The password for restapi.authentication.username."),
        SettingRow("restapi.certfile", .text, "The API's certificate, which turns TLS on."),
        SettingRow("restapi.keyfile", .text, "The private key for restapi.certfile, if it is in a separate file."),
        SettingRow("restapi.keyfile_password", .secret, "The password for restapi.keyfile."),
        SettingRow("restapi.cafile", .text, "The CA file that verifies client certificates."),
        SettingRow("restapi.ciphers", .text, "The ciphers that are allowed, in OpenSSL's syntax."),
        SettingRow(
            "restapi.verify_client", .word(["none", "optional", "required"], synonyms: otherNone), default: "none",
            "Whether clients must present a certificate: never (none), for requests that make changes (optional), or for every request (required)."
        ),
        SettingRow(
            "restapi.allowlist", .list,
            "The addresses, networks and hosts from which changes are accepted. Without this, a password or verify_client, these are this host, the members and the partner site."
        ),
        SettingRow(
            "restapi.allowlist_include_members", .flag, default: false,
            "Also accept changes from the addresses of the cluster's members."),
        SettingRow("restapi.http_extra_headers", .mapping, "Headers that are added to each response."),
        SettingRow("restapi.https_extra_headers", .mapping, "Headers that are added to each response over TLS."),
        SettingRow(
            "restapi.server_tokens", .word(["original", "minimal", "productonly"]), default: "original",
            "How much the header Server reveals."),
        SettingRow(
            "restapi.protect_decisions", .flag, default: true, ours: true,
            "Require the same password, address and certificate for /decisions, /callbacks and /store/migration as for changes."
        ),
        SettingRow("restapi.ui", .flag, default: true, ours: true, "Serve a web page that shows the cluster, at /ui."),
        SettingRow(
            "restapi.request_queue_size", .number, default: 5, least: 0, most: 65_535, effect: .agentRestart,
            "How many connections can wait to be accepted. Values below 128 are treated as 128."),
        SettingRow(
            "restapi.handshake_timeout", .number, default: 10, least: 1, most: 86_400, effect: .agentRestart,
            "Seconds in which a client must complete the TLS handshake. request_timeout also applies."),
        SettingRow(
            "restapi.request_timeout", .number, default: 10, least: 1, most: 86_400, effect: .agentRestart,
            "Seconds in which a client must send the header of a request, and again its body. For the header, values below 5 are treated as 5."
        ),
        SettingRow(
            "restapi.thread_pool_size", .number, default: 5, effect: .agentRestart,
            unsupported: "there is no thread pool", "The number of Patroni's threads for requests."),
        SettingRow(
            "ctl.authentication.username", .text,
            "The user name with which members and commands authenticate to the API; by default that of restapi.authentication."
        ),
        SettingRow("ctl.authentication.password", .secret, "The password for ctl.authentication.username."),
        SettingRow(
            "ctl.verify_host", .flag, default: false, ours: true,
            "Make this member verify the host names in the other members' certificates, as commands do."),
        SettingRow("ctl.insecure", .flag, default: false, "Do not verify the members' certificates."),
        SettingRow(
            "ctl.cacert", .text, "The CA file that verifies the members' certificates; by default restapi.cafile."),
        SettingRow("ctl.certfile", .text, "The client certificate that is presented to members."),
        SettingRow("ctl.keyfile", .text, "The private key for ctl.certfile, if it is in a separate file."),
        SettingRow("ctl.keyfile_password", .secret, "The password for ctl.keyfile."),

        SettingRow(
            "watchdog.mode", .word(["off", "automatic", "required"], synonyms: otherModes), default: "automatic",
            "Whether a watchdog device resets a host that hangs: never (off), if a device is available (automatic), or always (required: a member without a device cannot become the leader)."
        ),
        SettingRow("watchdog.device", .text, default: "/dev/watchdog", "The watchdog device."),
        SettingRow(
            "watchdog.safety_margin", .number, default: 5, least: -1, most: 86_400,
            "How many seconds before the lease expires the device resets the host; -1: at half of ttl."),
        SettingRow(
            "watchdog.driver", .word(["default", "testing"]), default: "default",
            "Has no effect: the guard recognizes the device."),

        // The operator's own check.
        SettingRow(
            "health_check.command", .text, ours: true,
            "A command that checks this member while PostgreSQL runs. Exit status 0 means that it is healthy."),
        SettingRow(
            "health_check.interval", .duration, default: 10, most: 86_400, ours: true,
            "The time from the end of one run of the check to the start of the next."),
        SettingRow(
            "health_check.timeout", .duration, default: 5, most: 86_400, ours: true,
            "How long a run may take before it is terminated and counts as a failure."),
        SettingRow(
            "health_check.failures", .number, default: 3, least: 1, most: 1000, ours: true,
            "How many runs in a row must fail before the member counts as stalled."),
        SettingRow("health_check.method", .text, ours: true, "The name of a plugin to use instead of the command."),
        SettingRow("health_check.*", .mapping, ours: true, "The settings of the plugin with this name."),

        // What this member is for.
        SettingRow("tags.nofailover", .flag, default: false, "Never promote this member."),
        SettingRow(
            "tags.failover_priority", .number, default: 1,
            "Among members with the same WAL position, the one with the highest priority is promoted; 0: never."),
        SettingRow("tags.nosync", .flag, default: false, "Never make this member a synchronous standby."),
        SettingRow(
            "tags.sync_priority", .number, default: 1,
            "Members with higher priority are preferred as synchronous standbys; 0: never."),
        SettingRow(
            "tags.noloadbalance", .flag, default: false,
            "Make /replica return 503, so that load balancers send no reads to this member."),
        SettingRow(
            "tags.clonefrom", .flag, default: false,
            "Make new replicas take their base backup from this member instead of the leader."),
        SettingRow("tags.replicatefrom", .text, "Stream from the member with this name instead of the leader."),
        SettingRow(
            "tags.nostream", .flag, default: false,
            "Restore WAL only from the archive, and do not stream from another member."),
        SettingRow(
            "tags.zone", .text, ours: true,
            "Another name for site. If both are set, site is used."
        ),
        SettingRow("tags.*", .text, "A custom tag, which clients can query."),

        // A new cluster.
        SettingRow(
            "bootstrap.dcs", .mapping, effect: .newCluster,
            "The first dynamic configuration. Later changes are made with matriarch edit-config."),
        SettingRow(
            "bootstrap.method", .text, default: "initdb", effect: .newCluster,
            "How the first member gets its data: initdb, or a method's name."),
        SettingRow(
            "bootstrap.initdb", .options, effect: .newCluster, "Options of initdb. Without any, it gets data-checksums."
        ),
        SettingRow(
            "bootstrap.pg_hba", .lines, effect: .newCluster,
            "Lines for pg_hba.conf, used if postgresql.pg_hba is not set."),
        SettingRow(
            "bootstrap.post_bootstrap", .text, effect: .newCluster, formerly: ["bootstrap.post_init"],
            "A command that prepares the new cluster, for example creates roles."),
        SettingRow(
            "bootstrap.users", .mapping, effect: .newCluster, "Has no effect: create roles in post_bootstrap."),
        SettingRow(
            "bootstrap.*.command", .text, effect: .newCluster,
            "The command of a custom bootstrap method. The method's other keys are passed as arguments."),
        SettingRow(
            "bootstrap.*.staging_command", .text, effect: .newCluster, ours: true,
            "The command that restores a backup to `{datadir}`, beside the running cluster, for `matriarch restore` and `matriarch backup rehearse`."
        ),
        SettingRow(
            "bootstrap.*.no_params", .flag, default: false, effect: .newCluster,
            "Run the bootstrap method's command without arguments."
        ),
        SettingRow(
            "bootstrap.*.keep_existing_recovery_conf", .flag, default: false, effect: .newCluster,
            "Keep the recovery settings that the bootstrap method's command wrote."),
        SettingRow(
            "bootstrap.*.recovery_conf", .mapping, effect: .newCluster,
            "Recovery settings for the data that the bootstrap method's command restored."),
    ]

    private static let levels = ["DEBUG", "INFO", "WARNING", "ERROR", "CRITICAL"]
    private static let otherLevels = ["WARN": "WARNING", "FATAL": "CRITICAL", "NOTSET": "DEBUG"]
    private static let otherModes = [
        "auto": "automatic", "require": "required", "disable": "off", "disabled": "off", "false": "off", "no": "off",
        "": "off",
    ]
    private static let otherNone = ["false": "none", "no": "none", "off": "none"]
}
