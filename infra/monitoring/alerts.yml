# Prometheus alert rules. Each cluster is one job, whose name begins with "mesozoo".
groups:
  - name: mesozoo
    rules:
      - alert: MesozooProcessDown
        expr: up{job=~"mesozoo.*"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: A process does not answer scrapes.
          runbook: docs/guides/monitoring.md#mesozooprocessdown
      - alert: MesozooProcessRestarting
        expr: changes(process_start_time_seconds{job=~"mesozoo.*"}[30m]) > 3
        labels: { severity: warning }
        annotations:
          summary: A process has restarted more than three times in 30 minutes.
          runbook: docs/guides/monitoring.md#mesozooprocessrestarting
      - alert: MesozooNoQuorum
        expr: count by (job) (up{job=~"mesozoo.*"}) unless max by (job) (mesozoo_coord_serving) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: No coord serves clients.
          runbook: docs/guides/monitoring.md#mesozoonoquorum
      - alert: MesozooCoordMissing
        expr: max by (job) ((mesozoo_coord_voters - mesozoo_coord_live_voters) and mesozoo_coord_leading == 1) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: A voting coord is silent or has lost its vote.
          runbook: docs/guides/monitoring.md#mesozoocoordmissing
      - alert: MesozooCoordLeaderChanges
        expr: max by (job) (round(increase(mesozoo_coord_leader_changes_total[1h]))) > 3
        labels: { severity: warning }
        annotations:
          summary: The leading coord has changed more than three times in an hour.
          runbook: docs/guides/monitoring.md#mesozoocoordleaderchanges
      - alert: MesozooSlowSyncs
        expr: fsynctime{job=~"mesozoo.*",quantile="0.99"} > 200
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Syncs of the log take more than 200 ms.
          runbook: docs/guides/monitoring.md#mesozooslowsyncs
      - alert: MesozooCoordLagging
        expr: mesozoo_coord_lag_slots > 1000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A coord is more than 1,000 slots behind.
          runbook: docs/guides/monitoring.md#mesozoocoordlagging
      - alert: MesozooNoLeadingMaster
        expr: count by (job) (up{job=~"mesozoo.*"}) unless max by (job) (mesozoo_master_leading) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: No master leads.
          runbook: docs/guides/monitoring.md#mesozoonoleadingmaster
      - alert: MesozooMasterLeaderChanges
        expr: changes((max by (job) (mesozoo_master_epoch))[1h:1m]) > 3
        labels: { severity: warning }
        annotations:
          summary: The leading master has changed more than three times in an hour.
          runbook: docs/guides/monitoring.md#mesozoomasterleaderchanges
      - alert: MesozooTaskRequestsDropped
        expr: increase(mesozoo_master_dropped_requests_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: A master could not retain all task requests until a leader had handled them.
          runbook: docs/guides/monitoring.md#mesozootaskrequestsdropped
      - alert: MesozooHistoryIncomplete
        expr: mesozoo_master_warnings > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The leading master warns of an incomplete task history, a skipped record or a missing route.
          runbook: docs/guides/monitoring.md#mesozoohistoryincomplete
      - alert: MesozooHostDown
        expr: max by (job, host) (mesozoo_host_state{state="down"}) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: The host {{ $labels.host }} is down.
          runbook: docs/guides/monitoring.md#mesozoohostdown
      - alert: MesozooHostUnhealthy
        expr: max by (job, host) (mesozoo_host_state{state="unhealthy"}) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: The host {{ $labels.host }} cannot start some or all tasks.
          runbook: docs/guides/monitoring.md#mesozoohostunhealthy
      - alert: MesozooAgentUnreachable
        # The master removes an unreachable agent within a minute, so "for" would hide it.
        expr: max by (job) (max_over_time(mesozoo_agents{state="unreachable"}[15m])) > 0
        labels: { severity: warning }
        annotations:
          summary: An agent has been unreachable in the last 15 minutes.
          runbook: docs/guides/monitoring.md#mesozooagentunreachable
      - alert: MesozooQueueStalled
        expr: max by (job) (mesozoo_queue_age_seconds) > 3600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A task has been queued for more than an hour.
          runbook: docs/guides/monitoring.md#mesozooqueuestalled
      - alert: MesozooServiceDown
        expr: max by (job, service) (mesozoo_service_ready_instances == 0 and mesozoo_service_desired_instances > 0)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: A service has no ready instance.
          runbook: docs/guides/monitoring.md#mesozooservicedown
      - alert: MesozooServiceDegraded
        expr: max by (job, service) (mesozoo_service_ready_instances > 0 < mesozoo_service_desired_instances)
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: A service has fewer ready instances than it should.
          runbook: docs/guides/monitoring.md#mesozooservicedegraded
      - alert: MesozooServiceCrashLoop
        expr: >-
          max by (job, service) (max_over_time(mesozoo_service_crash_looping_instances[3m])) > 0
          or sum by (job, service) (increase(mesozoo_service_restarts_total[30m]))
          > 3 * max by (job, service) (mesozoo_service_desired_instances > 0)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Instances of a service keep crashing.
          runbook: docs/guides/monitoring.md#mesozooservicecrashloop
      - alert: MesozooDeploymentFailed
        expr: time() - max by (job, service) (mesozoo_service_last_failed_deployment_timestamp_seconds > 0) < 3600
        labels: { severity: warning }
        annotations:
          summary: A service's latest deployment has failed in the last hour.
          runbook: docs/guides/monitoring.md#mesozoodeploymentfailed
      - alert: MesozooProxyRejecting
        expr: sum by (job, service, reason) (rate(mesozoo_proxy_rejected_total[3m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A proxy keeps rejecting the clients of a service.
          runbook: docs/guides/monitoring.md#mesozooproxyrejecting
      - alert: MesozooDiskFilling
        expr: mesozoo_disk_available_bytes / mesozoo_disk_size_bytes < 0.1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: Less than 10 % of a data disk is free.
          runbook: docs/guides/monitoring.md#mesozoodiskfilling
      - alert: MesozooVolumeFilling
        expr: mesozoo_volume_used_bytes / mesozoo_volume_size_bytes >= 0.8
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: A volume is at least 80 % full.
          runbook: docs/guides/monitoring.md#mesozoovolumefilling
      - alert: MesozooVolumeLost
        expr: max by (job) (mesozoo_volumes_lost) > 0
        labels: { severity: critical }
        annotations:
          summary: A service has lost a volume, and waits for its owner.
          runbook: docs/guides/monitoring.md#mesozoovolumelost
      - alert: MesozooCertificateExpiring
        expr: mesozoo_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: A certificate expires within 14 days.
          runbook: docs/guides/monitoring.md#mesozoocertificateexpiring
      - alert: MesozooBackupOld
        expr: time() - max by (job) (mesozoo_last_backup_timestamp_seconds) > 25 * 3600
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: No backup has been saved for 25 hours.
          runbook: docs/guides/monitoring.md#mesozoobackupold
