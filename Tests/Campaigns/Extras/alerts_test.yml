# For `promtool test rules`: the cases that a real cluster shows only with difficulty.
rule_files: [../../../examples/monitoring/alerts.yml]
evaluation_interval: 1m
tests:
  - name: two clusters have one scope, and only one has a leader
    interval: 1m
    input_series:
      - {series: 'matriarch_holds_lease{job="matriarch-a", scope="main", name="pg1"}', values: 1x9}
      - {series: 'matriarch_holds_lease{job="matriarch-b", scope="main", name="pg1"}', values: 0x9}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="MatriarchNoLeader", alertstate="firing"})
        eval_time: 3m
        exp_samples: [{labels: '{job="matriarch-b"}', value: 1}]

  - name: a Patroni leader counts, but a Matriarch primary without the lease does not
    interval: 1m
    input_series:
      - {series: 'matriarch_holds_lease{job="matriarch", scope="mixed", name="pg1"}', values: 0x9}
      - {series: 'patroni_primary{job="matriarch", scope="mixed", name="pg2"}', values: 1x9}
      - {series: 'patroni_standby_leader{job="matriarch", scope="mixed", name="pg2"}', values: 0x9}
      - {series: 'matriarch_holds_lease{job="matriarch", scope="own", name="pg1"}', values: 0x9}
      - {series: 'patroni_primary{job="matriarch", scope="own", name="pg1"}', values: 1x9}
      - {series: 'patroni_standby_leader{job="matriarch", scope="own", name="pg1"}', values: 0x9}
    promql_expr_test:
      - expr: count by (scope) (ALERTS{alertname="MatriarchNoLeader", alertstate="firing"})
        eval_time: 3m
        exp_samples: [{labels: '{scope="own"}', value: 1}]

  - name: a Patroni standby counts, but a standby leader that streams does not
    interval: 1m
    input_series:
      - {series: 'matriarch_holds_lease{job="matriarch", scope="mixed", name="pg1"}', values: 1x9}
      - {series: 'patroni_postgres_streaming{job="matriarch", scope="mixed", name="pg2"}', values: 1x9}
      - {series: 'matriarch_holds_lease{job="matriarch", scope="remote", name="pg1"}', values: 1x9}
      - {series: 'patroni_postgres_streaming{job="matriarch", scope="remote", name="pg1"}', values: 1x9}
    promql_expr_test:
      - expr: count by (scope) (ALERTS{alertname="MatriarchNoReplicaStreams", alertstate="firing"})
        eval_time: 7m
        exp_samples: [{labels: '{scope="remote"}', value: 1}]

  - name: failsafe mode or a refusal fires alone, but only if it lasts
    interval: 1m
    input_series:
      - {series: 'patroni_failsafe_mode_is_active{job="matriarch", scope="failsafe", name="pg1"}', values: 1x9}
      - {series: 'patroni_failsafe_mode_is_active{job="matriarch", scope="refused", name="pg1"}', values: 0x9}
      - {series: 'matriarch_store_refuses{job="matriarch", scope="refused", name="pg1"}', values: 1x9}
      - {series: 'matriarch_store_refuses{job="matriarch", scope="once", name="pg1"}', values: 0 0 0 1 0 0}
    promql_expr_test:
      - expr: count by (scope) (max_over_time(ALERTS{alertname="MatriarchStoreUnusable", alertstate="firing"}[9m]))
        eval_time: 9m
        exp_samples: [{labels: '{scope="failsafe"}', value: 1}, {labels: '{scope="refused"}', value: 1}]

  - name: a cluster whose targets vanish is missed for a day
    interval: 1m
    input_series:
      - {series: 'up{job="matriarch-a", scope="main", instance="a:8008"}', values: 1x10 stale}
      - {series: 'up{job="matriarch-b", scope="main", instance="b:8008"}', values: 1x1500}
      - {series: 'up{job="matriarch", instance="static:8008"}', values: 1x10 stale}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="MatriarchNotDiscovered", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{job="matriarch-a"}', value: 1}]
      - expr: ALERTS{alertname="MatriarchNotDiscovered"}
        eval_time: 24h30m
        exp_samples: []
