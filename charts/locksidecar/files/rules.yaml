# The spec of the PrometheusRule. Prometheus expands the double braces, not Helm.
# Outside Kubernetes a sidecar has no pod label, so the alerts name its instance.
groups:
  - name: locksidecar
    rules:
      # The causes broken, revoked and shutdown are deliberate, and raise no alert.
      - alert: LocksidecarLockLost
        expr: sum by (namespace, pod, instance, cause) (increase(locksidecar_locks_lost_total{cause=~"expired|taken|gone"}[5m])) > 0
        labels:
          severity: critical
        annotations:
          summary: "{{ with $labels.pod }}{{ $labels.namespace }}/{{ . }}{{ else }}{{ $labels.instance }}{{ end }} lost a lock (cause: {{ $labels.cause }})"
          description: The work was interrupted, or two clients worked at the same time. Search the sidecar's log for "lock lost" to find the key. docs/operate/troubleshooting.md#my-lock-was-lost has the next steps.
          runbook_url: https://github.com/locksidecar/locksidecar/blob/main/docs/operate/alerts.md#locksidecarlocklost
      # Three groups of pods must share their locks: those of one store of a release, those that
      # get their settings from one namespace, and those of one workload. The PodMonitor adds the
      # locksidecar_ labels. locksidecar_io_store is the store's name and a hash of its values.
      - alert: LocksidecarLocksInTwoPlaces
        expr: |
          count by (locksidecar_release, store) (group by (locksidecar_release, store, locksidecar_io_store) (label_replace(locksidecar_config_info{locksidecar_release!=""}, "store", "$1", "locksidecar_io_store", "(.+)-.+"))) > 1
          or
          count by (namespace, locksidecar_overrides) (group by (namespace, locksidecar_overrides, scope) (locksidecar_config_info{locksidecar_io_store!=""})) > 1
          or
          count by (namespace, locksidecar_workload) (group by (namespace, locksidecar_workload, scope) (locksidecar_config_info{locksidecar_workload!=""})) > 1
        labels:
          severity: critical
        annotations:
          summary: Pods of {{ with $labels.store }}the store {{ . }}{{ end }}{{ $labels.namespace }}{{ with $labels.locksidecar_workload }}/{{ . }}{{ end }} do not share their locks
          description: A Helm upgrade, a rollback or an annotation changed the store or the key prefix while pods were running. An old pod and a new pod can hold the same lock. Stop the old pods.
          runbook_url: https://github.com/locksidecar/locksidecar/blob/main/docs/operate/alerts.md#locksidecarlocksintwoplaces
      - alert: LocksidecarHeldTooLong
        expr: sum by (namespace, pod, instance) (increase(locksidecar_locks_lost_total{cause="max_hold"}[5m])) > 0
        labels:
          severity: warning
        annotations:
          summary: A lock of {{ with $labels.pod }}{{ $labels.namespace }}/{{ . }}{{ else }}{{ $labels.instance }}{{ end }} reached its max_hold limit
          description: The application is stuck, or max_hold is too short for its work.
          runbook_url: https://github.com/locksidecar/locksidecar/blob/main/docs/operate/alerts.md#locksidecarheldtoolong
      # The maximum is that of the replica that knows most, such as the one that is running the tick.
      # Each run interrupts the first clause. The second continues through such runs once two of them
      # have interrupted it, as in a crash loop. One late run that succeeds does not match it.
      # Its 4m are less than the 5m below, so that a brief takeover cannot fire the alert.
      - alert: LocksidecarScheduleOverdue
        expr: |
          time() - max by (namespace, scope, key) (locksidecar_schedule_pending_tick_timestamp_seconds) > 900
          or
          (
            max_over_time((time() - max by (namespace, scope, key) (locksidecar_schedule_pending_tick_timestamp_seconds))[4m:15s]) > 900
            and
            changes((time() - max by (namespace, scope, key) (locksidecar_schedule_pending_tick_timestamp_seconds) > bool 900)[15m:15s]) > 2
          )
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The scheduled job {{ $labels.key }}{{ with $labels.namespace }} in {{ . }}{{ end }} is {{ $value | humanizeDuration }} overdue"
          description: Its runs fail, hang or start too late. Search the application's log for the key, and run locksidecar status KEY.
          runbook_url: https://github.com/locksidecar/locksidecar/blob/main/docs/operate/alerts.md#locksidecarscheduleoverdue
      # The second clause finds clients that wait briefly and retry. It omits sidecars that export
      # locksidecar_lock_held or have a schedule, because their standbys can do the same.
      - alert: LocksidecarLongWait
        expr: |
          max by (namespace, pod, instance) (locksidecar_longest_wait_seconds) > 60
          or
          (
            sum by (namespace, pod, instance) (increase(locksidecar_acquires_total{result="wait_timeout"}[2m])) > 0
            unless on (namespace, pod, instance) increase(locksidecar_acquires_total{result="granted"}[2m]) > 0
            unless on (namespace, pod, instance) locksidecar_lock_held
            unless on (namespace, pod, instance) locksidecar_schedule_pending_tick_timestamp_seconds
          )
        for: 4m
        labels:
          severity: warning
        annotations:
          summary: "Clients of {{ with $labels.pod }}{{ $labels.namespace }}/{{ . }}{{ else }}{{ $labels.instance }}{{ end }} have waited for a lock for five minutes"
          description: Run locksidecar ls there to find the key, and then locksidecar status KEY. If the waiter is the standby of a leader election, list its key in the pod template's annotation locksidecar.io/metric-keys, or without the injector in LOCKSIDECAR_METRIC_KEYS.
          runbook_url: https://github.com/locksidecar/locksidecar/blob/main/docs/operate/alerts.md#locksidecarlongwait
      - alert: LocksidecarRenewalLate
        expr: max by (namespace, pod, instance) (locksidecar_locks_at_risk) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ with $labels.pod }}{{ $labels.namespace }}/{{ . }}{{ else }}{{ $labels.instance }}{{ end }} cannot renew {{ $value }} of its locks"
          description: The locks will be lost when their TTL expires. Check whether the store is slow or unavailable, and whether the sidecar's CPU is throttled.
          runbook_url: https://github.com/locksidecar/locksidecar/blob/main/docs/operate/alerts.md#locksidecarrenewallate
      - alert: LocksidecarRenewalSlackLow
        expr: histogram_quantile(0.01, sum by (namespace, pod, instance, le) (rate(locksidecar_renewal_slack_seconds_bucket[5m]))) < 0.5
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ with $labels.pod }}{{ $labels.namespace }}/{{ . }}{{ else }}{{ $labels.instance }}{{ end }} renews locks just before they expire"
          description: At least 1% of renewals had less than 0.5 s of validity left. Check the store's latency, or increase the TTL.
          runbook_url: https://github.com/locksidecar/locksidecar/blob/main/docs/operate/alerts.md#locksidecarrenewalslacklow
      - alert: LocksidecarStoreUnreachable
        expr: min by (namespace, pod, instance) (locksidecar_store_up) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ with $labels.pod }}{{ $labels.namespace }}/{{ . }}{{ else }}{{ $labels.instance }}{{ end }} has not reached its store for a minute"
          description: The sidecar cannot acquire locks, and it loses held locks when their TTL expires.
          runbook_url: https://github.com/locksidecar/locksidecar/blob/main/docs/operate/alerts.md#locksidecarstoreunreachable
      # The first line is the paused time in seconds. One pause lasts at most twice its period, so
      # a restart or failover stays below the limit, whatever the period.
      - alert: LocksidecarLocksPaused
        expr: |
          15 * count_over_time((max by (namespace, pod, instance) (locksidecar_store_pause_left_seconds) > 0)[30m:15s])
          > 300 + 2 * max by (namespace, pod, instance) (max_over_time(locksidecar_store_pause_left_seconds[30m]))
          and max by (namespace, pod, instance) (max_over_time(locksidecar_store_pause_left_seconds[5m])) > 0
        labels:
          severity: critical
        annotations:
          summary: "The restart guard has paused the new locks of {{ with $labels.pod }}{{ $labels.namespace }}/{{ . }}{{ else }}{{ $labels.instance }}{{ end }} for {{ $value | humanizeDuration }} in half an hour"
          description: The store keeps losing data, as with repeated flushes, evictions or restarts. Search the sidecar's log for "the store grants no locks", which names the cause.
          runbook_url: https://github.com/locksidecar/locksidecar/blob/main/docs/operate/alerts.md#locksidecarlockspaused
      - alert: LocksidecarLocksLeftToExpire
        expr: sum by (namespace, pod, instance) (increase(locksidecar_releases_total{result="unconfirmed"}[10m])) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ with $labels.pod }}{{ $labels.namespace }}/{{ . }}{{ else }}{{ $labels.instance }}{{ end }} could not confirm the release of a lock"
          description: The store did not respond to a release. The sidecar retries it. Waiters are delayed until a retry succeeds or the lock expires.
          runbook_url: https://github.com/locksidecar/locksidecar/blob/main/docs/operate/alerts.md#locksidecarlockslefttoexpire
      - alert: LocksidecarOrphan
        expr: sum by (namespace, pod, instance) (increase(locksidecar_orphans_total[1h])) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ with $labels.pod }}{{ $labels.namespace }}/{{ . }}{{ else }}{{ $labels.instance }}{{ end }} found a value without a TTL at a lock's key"
          description: The value never expires, so no client can acquire the lock. Find the key in the sidecar's log and inspect it in the store.
          runbook_url: https://github.com/locksidecar/locksidecar/blob/main/docs/operate/alerts.md#locksidecarorphan
      - alert: LocksidecarStoreCheck
        expr: max by (namespace, pod, instance, check) (locksidecar_warnings{check!="permissions"}) == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ with $labels.pod }}{{ $labels.namespace }}/{{ . }}{{ else }}{{ $labels.instance }}{{ end }} reports the store warning {{ $labels.check }}"
          description: The store's configuration or clock puts locks at risk. The sidecar's log has the details.
          runbook_url: https://github.com/locksidecar/locksidecar/blob/main/docs/operate/alerts.md#locksidecarstorecheck
