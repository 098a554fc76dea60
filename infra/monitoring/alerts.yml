# Prometheus alert rules. Each cluster is one job, whose name begins with "mesozoo".
groups:
  - name: mesozoo
    rules:
      - alert: MesozooProblem
        # The range bridges a failover, after which the new leader must find the problems again.
        expr: >-
          label_replace(
            max by (job, code, object, severity) (max_over_time(mesozoo_problem{muted="false"}[1m])),
            "severity", "critical", "severity", "degraded|unavailable")
        for: 3m
        annotations:
          summary: The cluster has the problem {{ $labels.code }} with {{ $labels.object }}.
          runbook: docs/operations/metrics.md#mesozooproblem
      # The other rules are for what no leader can know: that there is none, and trends over time.
      - alert: MesozooProcessDown
        expr: up{job=~"mesozoo.*"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: A process does not answer scrapes.
          runbook: docs/operations/metrics.md#mesozooprocessdown
      - alert: MesozooProcessRestarting
        expr: changes(process_start_time_seconds{job=~"mesozoo.*"}[30m]) > 3
        labels: { severity: warning }
        annotations:
          summary: A process has restarted more than three times in 30 minutes.
          runbook: docs/operations/metrics.md#mesozooprocessrestarting
      - alert: MesozooNoQuorum
        expr: count by (job) (up{job=~"mesozoo.*"}) unless max by (job) (mesozoo_coord_serving) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: No coord serves clients.
          runbook: docs/operations/metrics.md#mesozoonoquorum
      - alert: MesozooCoordLeaderChanges
        expr: max by (job) (round(increase(mesozoo_coord_leader_changes_total[1h]))) > 3
        labels: { severity: warning }
        annotations:
          summary: The leading coord has changed more than three times in an hour.
          runbook: docs/operations/metrics.md#mesozoocoordleaderchanges
      - alert: MesozooSlowSyncs
        expr: fsynctime{job=~"mesozoo.*",quantile="0.99"} > 200
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Syncs of the log take more than 200 ms.
          runbook: docs/operations/metrics.md#mesozooslowsyncs
      - alert: MesozooCoordLagging
        expr: mesozoo_coord_lag_slots > 1000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A coord is more than 1,000 slots behind.
          runbook: docs/operations/metrics.md#mesozoocoordlagging
      - alert: MesozooNoLeadingMaster
        expr: count by (job) (up{job=~"mesozoo.*"}) unless max by (job) (mesozoo_master_leading) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: No master leads.
          runbook: docs/operations/metrics.md#mesozoonoleadingmaster
      - alert: MesozooMasterLeaderChanges
        expr: changes((max by (job) (mesozoo_master_epoch))[1h:1m]) > 3
        labels: { severity: warning }
        annotations:
          summary: The leading master has changed more than three times in an hour.
          runbook: docs/operations/metrics.md#mesozoomasterleaderchanges
      - alert: MesozooQueueStalled
        expr: max by (job) (mesozoo_queue_age_seconds) > 3600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A task has been queued for more than an hour.
          runbook: docs/operations/metrics.md#mesozooqueuestalled
      - alert: MesozooServiceCrashLoop
        expr: >-
          sum by (job, service) (increase(mesozoo_service_restarts_total[30m]))
          > 3 * max by (job, service) (mesozoo_service_desired_instances > 0)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Instances of a service keep crashing.
          runbook: docs/operations/metrics.md#mesozooservicecrashloop
      - alert: MesozooProxyRejecting
        expr: sum by (job, service, reason) (rate(mesozoo_proxy_rejected_total[3m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A proxy keeps rejecting the clients of a service.
          runbook: docs/operations/metrics.md#mesozooproxyrejecting
