# Run with make test-alerts.
rule_files: [../../charts/locksidecar/files/rules.yaml]

tests:
  - name: a loss names the host, or in Kubernetes the pod
    interval: 1m
    input_series:
      - {series: 'locksidecar_locks_lost_total{cause="expired", instance="a:5626"}', values: 0 0 1x10}
      - {series: 'locksidecar_locks_lost_total{cause="expired", instance="b:5626"}', values: 0x12}
      - {series: 'locksidecar_locks_lost_total{cause="taken", instance="10.0.0.7:5626", namespace="shop", pod="web-0"}', values: 0 0 1x10}
    alert_rule_test:
      - alertname: LocksidecarLockLost
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, cause: expired, instance: "a:5626"}
            exp_annotations:
              summary: "a:5626 lost a lock (cause: expired)"
              description: &lost The work was interrupted, or two clients worked at the same time. Search the sidecar's log for "lock lost" to find the key. docs/operate/troubleshooting.md#my-lock-was-lost has the next steps.
              runbook_url: https://github.com/locksidecar/locksidecar/blob/main/docs/operate/alerts.md#locksidecarlocklost
          - exp_labels: {severity: critical, cause: taken, instance: "10.0.0.7:5626", namespace: shop, pod: web-0}
            exp_annotations:
              summary: "shop/web-0 lost a lock (cause: taken)"
              description: *lost
              runbook_url: https://github.com/locksidecar/locksidecar/blob/main/docs/operate/alerts.md#locksidecarlocklost
      - {alertname: LocksidecarLockLost, eval_time: 10m, exp_alerts: []}

  - name: a break, a forced release and a shutdown are routine
    interval: 1m
    input_series:
      - {series: 'locksidecar_locks_lost_total{cause="broken", instance="a:5626"}', values: 0+1x20}
      - {series: 'locksidecar_locks_lost_total{cause="revoked", instance="a:5626"}', values: 0+1x20}
      - {series: 'locksidecar_locks_lost_total{cause="shutdown", instance="a:5626"}', values: 0+1x20}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 20m, exp_samples: []}

  - name: a job that stops succeeding raises one alert until its next success
    interval: 1m
    input_series:
      - {series: 'locksidecar_schedule_pending_tick_timestamp_seconds{key="report", scope="a", namespace="shop", pod="web-0"}', values: 600x39 87000x20}
      - {series: 'locksidecar_schedule_pending_tick_timestamp_seconds{key="report", scope="a", namespace="shop", pod="web-1"}', values: 600x40 87000x19}
      # Another store has a healthy job with the same key.
      - {series: 'locksidecar_schedule_pending_tick_timestamp_seconds{key="report", scope="b", namespace="shop", pod="api-0"}', values: 87000x60}
    alert_rule_test:
      - {alertname: LocksidecarScheduleOverdue, eval_time: 30m, exp_alerts: []}
      - alertname: LocksidecarScheduleOverdue
        eval_time: 35m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: shop, scope: a, key: report}
            exp_annotations:
              summary: The scheduled job report in shop is 25m 0s overdue
              description: Its runs fail, hang or start too late. Search the application's log for the key, and run locksidecar status KEY.
              runbook_url: https://github.com/locksidecar/locksidecar/blob/main/docs/operate/alerts.md#locksidecarscheduleoverdue
      - {alertname: LocksidecarScheduleOverdue, eval_time: 40m, exp_alerts: []}

  - name: short runs that keep failing do not reset the alert
    interval: 1m
    input_series:
      # A recycled worker tries the tick every four minutes.
      - {series: 'locksidecar_schedule_pending_tick_timestamp_seconds{key="recycled", scope="a", namespace="shop", pod="web-0"}', values: 0x15 87000 0x2 87000 0x2 87000 0x2 87000 0x2 87000 0x2 87000 0x2 87000 0x2 87000 0x2 87000x20}
      # The only replica crashes, and its series ends before each restart.
      - {series: 'locksidecar_schedule_pending_tick_timestamp_seconds{key="crashing", scope="a", namespace="shop", pod="web-0"}', values: 0x15 87000 0x2 stale _ 87000 0x2 stale _ 87000 0x2 stale _ 87000 0x2 stale _ 87000 0x2 stale _ 87000x22}
    promql_expr_test:
      - expr: sum by (key) (count_over_time(ALERTS{alertstate="firing"}[10m:1m] offset 30s))
        eval_time: 45m
        exp_samples:
          - {labels: '{key="recycled"}', value: 10}
          - {labels: '{key="crashing"}', value: 10}
      - {expr: ALERTS, eval_time: 54m, exp_samples: []}

  - name: standbys, restarts, a first deployment and a removed schedule raise no alert
    interval: 1m
    input_series:
      - {series: 'locksidecar_schedule_pending_tick_timestamp_seconds{key="frequent", scope="a", namespace="shop", pod="web-0"}', values: 60+60x60}
      # One replica has failed, and the other is running the tick.
      - {series: 'locksidecar_schedule_pending_tick_timestamp_seconds{key="long", scope="a", namespace="shop", pod="web-0"}', values: 600x60}
      - {series: 'locksidecar_schedule_pending_tick_timestamp_seconds{key="long", scope="a", namespace="shop", pod="web-1"}', values: 600x9 87000x50}
      # A new pod runs the tick that was missed during a restart.
      - {series: 'locksidecar_schedule_pending_tick_timestamp_seconds{key="restart", scope="a", namespace="shop", pod="web-0"}', values: 600x8 stale}
      - {series: 'locksidecar_schedule_pending_tick_timestamp_seconds{key="restart", scope="a", namespace="shop", pod="web-2"}', values: _x40 600 600 87000x18}
      - {series: 'locksidecar_schedule_pending_tick_timestamp_seconds{key="first", scope="a", namespace="shop", pod="web-0"}', values: _x20 87000x40}
      - {series: 'locksidecar_schedule_pending_tick_timestamp_seconds{key="removed", scope="a", namespace="shop", pod="web-0"}', values: 600x11 stale}
      # A retry succeeds 19 minutes late, and a long run is taken over after its pod was replaced.
      - {series: 'locksidecar_schedule_pending_tick_timestamp_seconds{key="retried", scope="a", namespace="shop", pod="web-0"}', values: 87000 0 87000 0x2 87000 0x11 87000x41}
      - {series: 'locksidecar_schedule_pending_tick_timestamp_seconds{key="replaced", scope="a", namespace="shop", pod="web-0"}', values: 87000x30 0x2 87000x26}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[1h])
        eval_time: 1h
        exp_samples: []

  - name: a long run that is taken over twice raises no alert
    interval: 30s
    input_series:
      - {series: 'locksidecar_schedule_pending_tick_timestamp_seconds{key="report", scope="a", namespace="shop", pod="web-0"}', values: 87000x59 0 0 87000x9 0 0 87000x50}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 1h, exp_samples: []}

  - name: a long wait
    interval: 1m
    input_series:
      - {series: 'locksidecar_longest_wait_seconds{instance="stuck"}', values: 1+60x10}
      - {series: 'locksidecar_longest_wait_seconds{instance="busy"}', values: 1 61 121 1 61 121 1 61 121 1}
      - {series: 'locksidecar_acquires_total{result="wait_timeout", instance="retrying"}', values: 0+2x10}
      - {series: 'locksidecar_acquires_total{result="granted", instance="retrying"}', values: 5x10}
      - {series: 'locksidecar_acquires_total{result="wait_timeout", instance="contended"}', values: 0+2x10}
      - {series: 'locksidecar_acquires_total{result="granted", instance="contended"}', values: 0+9x10}
      - {series: 'locksidecar_acquires_total{result="wait_timeout", instance="standby"}', values: 0+2x10}
      - {series: 'locksidecar_lock_held{key="leader", instance="standby"}', values: 0x10}
      - {series: 'locksidecar_acquires_total{result="wait_timeout", instance="scheduled"}', values: 0+1x10}
      - {series: 'locksidecar_schedule_pending_tick_timestamp_seconds{key="report", instance="scheduled"}', values: 60+60x10}
    alert_rule_test:
      - {alertname: LocksidecarLongWait, eval_time: 4m, exp_alerts: []}
      - alertname: LocksidecarLongWait
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning, instance: stuck}
            exp_annotations:
              summary: Clients of stuck have waited for a lock for five minutes
              description: &wait Run locksidecar ls there to find the key, and then locksidecar status KEY. If the waiter is the standby of a leader election, list its key in the pod template's annotation locksidecar.io/metric-keys, or without the injector in LOCKSIDECAR_METRIC_KEYS.
              runbook_url: https://github.com/locksidecar/locksidecar/blob/main/docs/operate/alerts.md#locksidecarlongwait
          - exp_labels: {severity: warning, instance: retrying}
            exp_annotations:
              summary: Clients of retrying have waited for a lock for five minutes
              description: *wait
              runbook_url: https://github.com/locksidecar/locksidecar/blob/main/docs/operate/alerts.md#locksidecarlongwait

  - name: each alert about one sidecar keeps its instance, and spares a healthy one
    interval: 1m
    input_series:
      - {series: 'locksidecar_locks_lost_total{cause="max_hold", instance="bad"}', values: 0+1x15}
      - {series: 'locksidecar_locks_at_risk{instance="bad"}', values: 1x15}
      - {series: 'locksidecar_renewal_slack_seconds_bucket{le="0.25", instance="bad"}', values: 0+6x15}
      - {series: 'locksidecar_renewal_slack_seconds_bucket{le="+Inf", instance="bad"}', values: 0+6x15}
      - {series: 'locksidecar_store_up{instance="bad"}', values: 0x15}
      - {series: 'locksidecar_releases_total{result="unconfirmed", instance="bad"}', values: 0+1x15}
      - {series: 'locksidecar_orphans_total{instance="bad"}', values: 0+1x15}
      - {series: 'locksidecar_warnings{check="eviction", instance="bad"}', values: 1x15}

      - {series: 'locksidecar_locks_lost_total{cause="max_hold", instance="good"}', values: 3x15}
      - {series: 'locksidecar_locks_at_risk{instance="good"}', values: 0x15}
      - {series: 'locksidecar_renewal_slack_seconds_bucket{le="15", instance="good"}', values: 0x15}
      - {series: 'locksidecar_renewal_slack_seconds_bucket{le="20", instance="good"}', values: 0+6x15}
      - {series: 'locksidecar_renewal_slack_seconds_bucket{le="+Inf", instance="good"}', values: 0+6x15}
      - {series: 'locksidecar_store_up{instance="good"}', values: 1x15}
      - {series: 'locksidecar_releases_total{result="released", instance="good"}', values: 0+1x15}
      - {series: 'locksidecar_orphans_total{instance="good"}', values: 0x15}
      - {series: 'locksidecar_warnings{check="permissions", instance="good"}', values: 1x15}
    promql_expr_test:
      - expr: sum by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="LocksidecarHeldTooLong", instance="bad"}', value: 1}
          - {labels: '{alertname="LocksidecarRenewalLate", instance="bad"}', value: 1}
          - {labels: '{alertname="LocksidecarRenewalSlackLow", instance="bad"}', value: 1}
          - {labels: '{alertname="LocksidecarStoreUnreachable", instance="bad"}', value: 1}
          - {labels: '{alertname="LocksidecarLocksLeftToExpire", instance="bad"}', value: 1}
          - {labels: '{alertname="LocksidecarOrphan", instance="bad"}', value: 1}
          - {labels: '{alertname="LocksidecarStoreCheck", instance="bad"}', value: 1}

  - name: repeated flushes raise an alert, which ends soon after them
    interval: 30s
    input_series:
      - {series: 'locksidecar_store_pause_left_seconds{instance="a:5626"}', values: 0x9 20x39 0x30}
    alert_rule_test:
      - {alertname: LocksidecarLocksPaused, eval_time: 10m, exp_alerts: []}
      - alertname: LocksidecarLocksPaused
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: critical, instance: "a:5626"}
            exp_annotations:
              summary: The restart guard has paused the new locks of a:5626 for 7m 15s in half an hour
              description: The store keeps losing data, as with repeated flushes, evictions or restarts. Search the sidecar's log for "the store grants no locks", which names the cause.
              runbook_url: https://github.com/locksidecar/locksidecar/blob/main/docs/operate/alerts.md#locksidecarlockspaused
      - {alertname: LocksidecarLocksPaused, eval_time: 31m, exp_alerts: []}

  - name: one pause raises no alert, however long it is
    interval: 30s
    input_series:
      - {series: 'locksidecar_store_pause_left_seconds{instance="new-pod:5626"}', values: _x10 25 0x60}
      - {series: 'locksidecar_store_pause_left_seconds{instance="prolonged:5626"}', values: 0x9 110 110 110 110 90 60 30 0x60}
      - {series: 'locksidecar_store_pause_left_seconds{instance="long-guard:5626"}', values: 0x9 1200-30x40 0x30}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS[1h])', eval_time: 40m, exp_samples: []}
