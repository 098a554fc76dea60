# For "promtool test rules". Each fault begins after two hours; until then its alert must not even be pending.
rule_files: [alerts.yml]
tests:
  - name: MesozooProcessDown
    interval: 1m
    input_series:
      - { series: 'up{job="mesozoo",instance="a"}', values: 1x119 0x60 }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="MesozooProcessDown"}', eval_time: 119m, exp_samples: [] }
      - expr: count by (job, alertstate) (ALERTS{alertname="MesozooProcessDown"})
        eval_time: 155m
        exp_samples: [{ labels: '{job="mesozoo",alertstate="firing"}', value: 1 }]
  - name: MesozooProcessRestarting
    interval: 1m
    input_series:
      - { series: 'process_start_time_seconds{job="mesozoo",instance="a"}', values: 1x110 2 3 4x35 5+1x30 }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="MesozooProcessRestarting"}', eval_time: 119m, exp_samples: [] }
      - expr: count by (job, alertstate) (ALERTS{alertname="MesozooProcessRestarting"})
        eval_time: 155m
        exp_samples: [{ labels: '{job="mesozoo",alertstate="firing"}', value: 1 }]
  - name: MesozooNoQuorum
    interval: 1m
    input_series:
      - { series: 'up{job="mesozoo",instance="a"}', values: 1x180 }
      - { series: 'mesozoo_coord_serving{job="mesozoo",instance="a"}', values: 1x119 0x60 }
      - { series: 'mesozoo_coord_serving{job="mesozoo",instance="b"}', values: 0x180 }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="MesozooNoQuorum"}', eval_time: 119m, exp_samples: [] }
      - expr: count by (job, alertstate) (ALERTS{alertname="MesozooNoQuorum"})
        eval_time: 155m
        exp_samples: [{ labels: '{job="mesozoo",alertstate="firing"}', value: 1 }]
  - name: MesozooCoordMissing
    interval: 1m
    input_series:
      - { series: 'mesozoo_coord_voters{job="mesozoo",instance="a"}', values: 3x180 }
      - { series: 'mesozoo_coord_live_voters{job="mesozoo",instance="a"}', values: 3x119 2x60 }
      - { series: 'mesozoo_coord_leading{job="mesozoo",instance="a"}', values: 1x180 }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="MesozooCoordMissing"}', eval_time: 119m, exp_samples: [] }
      - expr: count by (job, alertstate) (ALERTS{alertname="MesozooCoordMissing"})
        eval_time: 155m
        exp_samples: [{ labels: '{job="mesozoo",alertstate="firing"}', value: 1 }]
  - name: MesozooCoordLeaderChanges
    interval: 1m
    input_series:
      - { series: 'mesozoo_coord_leader_changes_total{job="mesozoo",instance="a"}', values: 0x100 3x39 4x40 }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="MesozooCoordLeaderChanges"}', eval_time: 119m, exp_samples: [] }
      - expr: count by (job, alertstate) (ALERTS{alertname="MesozooCoordLeaderChanges"})
        eval_time: 155m
        exp_samples: [{ labels: '{job="mesozoo",alertstate="firing"}', value: 1 }]
  - name: MesozooSlowSyncs
    interval: 1m
    input_series:
      - { series: 'fsynctime{job="mesozoo",instance="a",quantile="0.99"}', values: 150x119 250x60 }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="MesozooSlowSyncs"}', eval_time: 119m, exp_samples: [] }
      - expr: count by (job, alertstate) (ALERTS{alertname="MesozooSlowSyncs"})
        eval_time: 155m
        exp_samples: [{ labels: '{job="mesozoo",alertstate="firing"}', value: 1 }]
  - name: MesozooCoordLagging
    interval: 1m
    input_series:
      - { series: 'mesozoo_coord_lag_slots{job="mesozoo",instance="a"}', values: 1000x119 1001x60 }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="MesozooCoordLagging"}', eval_time: 119m, exp_samples: [] }
      - expr: count by (job, alertstate) (ALERTS{alertname="MesozooCoordLagging"})
        eval_time: 155m
        exp_samples: [{ labels: '{job="mesozoo",alertstate="firing"}', value: 1 }]
  - name: MesozooNoLeadingMaster
    interval: 1m
    input_series:
      - { series: 'up{job="mesozoo",instance="a"}', values: 1x180 }
      - { series: 'mesozoo_master_leading{job="mesozoo",instance="a"}', values: 1x119 stale }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="MesozooNoLeadingMaster"}', eval_time: 119m, exp_samples: [] }
      - expr: count by (job, alertstate) (ALERTS{alertname="MesozooNoLeadingMaster"})
        eval_time: 155m
        exp_samples: [{ labels: '{job="mesozoo",alertstate="firing"}', value: 1 }]
  - name: MesozooMasterLeaderChanges
    interval: 1m
    input_series:
      - { series: 'mesozoo_master_epoch{job="mesozoo",instance="a"}', values: 1x100 5 9 12x30 stale }
      - { series: 'mesozoo_master_epoch{job="mesozoo",instance="b"}', values: _x136 20x44 }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="MesozooMasterLeaderChanges"}', eval_time: 119m, exp_samples: [] }
      - expr: count by (job, alertstate) (ALERTS{alertname="MesozooMasterLeaderChanges"})
        eval_time: 155m
        exp_samples: [{ labels: '{job="mesozoo",alertstate="firing"}', value: 1 }]
  - name: MesozooTaskRequestsDropped
    interval: 1m
    input_series:
      - { series: 'mesozoo_master_dropped_requests_total{job="mesozoo",instance="a"}', values: 0x149 7x30 }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="MesozooTaskRequestsDropped"}', eval_time: 119m, exp_samples: [] }
      - expr: count by (job, alertstate) (ALERTS{alertname="MesozooTaskRequestsDropped"})
        eval_time: 155m
        exp_samples: [{ labels: '{job="mesozoo",alertstate="firing"}', value: 1 }]
  - name: MesozooHistoryIncomplete
    interval: 1m
    input_series:
      - { series: 'mesozoo_master_warnings{job="mesozoo",instance="a"}', values: 0x119 1x60 }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="MesozooHistoryIncomplete"}', eval_time: 119m, exp_samples: [] }
      - expr: count by (job, alertstate) (ALERTS{alertname="MesozooHistoryIncomplete"})
        eval_time: 155m
        exp_samples: [{ labels: '{job="mesozoo",alertstate="firing"}', value: 1 }]
  - name: MesozooHostDown
    interval: 1m
    input_series:
      - { series: 'mesozoo_host_state{job="mesozoo",instance="a",host="b",state="drained"}', values: 1x180 }
      - { series: 'mesozoo_host_state{job="mesozoo",instance="a",host="c",state="down"}', values: _x145 1x35 }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="MesozooHostDown"}', eval_time: 119m, exp_samples: [] }
      - expr: count by (job, alertstate) (ALERTS{alertname="MesozooHostDown"})
        eval_time: 155m
        exp_samples: [{ labels: '{job="mesozoo",alertstate="firing"}', value: 1 }]
  - name: MesozooHostUnhealthy
    interval: 1m
    input_series:
      - { series: 'mesozoo_host_state{job="mesozoo",instance="a",host="b",state="drained"}', values: 1x180 }
      - { series: 'mesozoo_host_state{job="mesozoo",instance="a",host="c",state="unhealthy"}', values: _x145 1x35 }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="MesozooHostUnhealthy"}', eval_time: 119m, exp_samples: [] }
      - expr: count by (job, alertstate) (ALERTS{alertname="MesozooHostUnhealthy"})
        eval_time: 155m
        exp_samples: [{ labels: '{job="mesozoo",alertstate="firing"}', value: 1 }]
  - name: MesozooAgentUnreachable
    interval: 1m
    input_series:
      - { series: 'mesozoo_agents{job="mesozoo",instance="a",state="active"}', values: 3x180 }
      - { series: 'mesozoo_agents{job="mesozoo",instance="a",state="unreachable"}', values: _x145 1 stale }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="MesozooAgentUnreachable"}', eval_time: 119m, exp_samples: [] }
      - expr: count by (job, alertstate) (ALERTS{alertname="MesozooAgentUnreachable"})
        eval_time: 155m
        exp_samples: [{ labels: '{job="mesozoo",alertstate="firing"}', value: 1 }]
  - name: MesozooQueueStalled
    interval: 1m
    input_series:
      - { series: 'mesozoo_queue_age_seconds{job="mesozoo",instance="a"}', values: 3500x119 3700x60 }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="MesozooQueueStalled"}', eval_time: 119m, exp_samples: [] }
      - expr: count by (job, alertstate) (ALERTS{alertname="MesozooQueueStalled"})
        eval_time: 155m
        exp_samples: [{ labels: '{job="mesozoo",alertstate="firing"}', value: 1 }]
  - name: MesozooServiceDown
    interval: 1m
    input_series:
      - { series: 'mesozoo_service_desired_instances{job="mesozoo",instance="a",service="web"}', values: 3x180 }
      - { series: 'mesozoo_service_ready_instances{job="mesozoo",instance="a",service="web"}', values: 1x119 0x60 }
      - { series: 'mesozoo_service_desired_instances{job="mesozoo",instance="a",service="stopped"}', values: 0x180 }
      - { series: 'mesozoo_service_ready_instances{job="mesozoo",instance="a",service="stopped"}', values: 0x180 }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="MesozooServiceDown"}', eval_time: 119m, exp_samples: [] }
      - expr: count by (service, alertstate) (ALERTS{alertname="MesozooServiceDown"})
        eval_time: 155m
        exp_samples:
          - { labels: '{service="web",alertstate="firing"}', value: 1 }
  - name: MesozooServiceDegraded
    interval: 1m
    input_series:
      - { series: 'mesozoo_service_desired_instances{job="mesozoo",instance="a",service="web"}', values: 3x180 }
      - { series: 'mesozoo_service_ready_instances{job="mesozoo",instance="a",service="web"}', values: 3x119 2x60 }
      - { series: 'mesozoo_service_desired_instances{job="mesozoo",instance="a",service="down"}', values: 3x180 }
      - { series: 'mesozoo_service_ready_instances{job="mesozoo",instance="a",service="down"}', values: 0x180 }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="MesozooServiceDegraded"}', eval_time: 119m, exp_samples: [] }
      - expr: count by (service, alertstate) (ALERTS{alertname="MesozooServiceDegraded"})
        eval_time: 155m
        exp_samples:
          - { labels: '{service="web",alertstate="firing"}', value: 1 }
  - name: MesozooServiceCrashLoop
    interval: 1m
    input_series:
      - { series: 'mesozoo_service_crash_looping_instances{job="mesozoo",instance="a",service="web"}', values: 0x119 1x60 }
      - { series: 'mesozoo_service_desired_instances{job="mesozoo",instance="a",service="slow"}', values: 1x180 }
      - { series: 'mesozoo_service_restarts_total{job="mesozoo",instance="a",service="slow"}', values: 0x119 0+0.3x60 }
      - { series: 'mesozoo_service_desired_instances{job="mesozoo",instance="a",service="large"}', values: 50x180 }
      - { series: 'mesozoo_service_restarts_total{job="mesozoo",instance="a",service="large"}', values: 0x139 10x40 }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="MesozooServiceCrashLoop"}', eval_time: 119m, exp_samples: [] }
      - expr: count by (service, alertstate) (ALERTS{alertname="MesozooServiceCrashLoop"})
        eval_time: 155m
        exp_samples:
          - { labels: '{service="slow",alertstate="firing"}', value: 1 }
          - { labels: '{service="web",alertstate="firing"}', value: 1 }
  - name: MesozooDeploymentFailed
    interval: 1m
    input_series:
      - { series: 'mesozoo_service_last_failed_deployment_timestamp_seconds{job="mesozoo",instance="a",service="web"}', values: 0x119 7200x60 }
      - { series: 'mesozoo_service_last_failed_deployment_timestamp_seconds{job="mesozoo",instance="a",service="earlier"}', values: 60x180 }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="MesozooDeploymentFailed"}', eval_time: 119m, exp_samples: [] }
      - expr: count by (service, alertstate) (ALERTS{alertname="MesozooDeploymentFailed"})
        eval_time: 155m
        exp_samples:
          - { labels: '{service="web",alertstate="firing"}', value: 1 }
  - name: MesozooProxyRejecting
    interval: 1m
    input_series:
      - { series: 'mesozoo_proxy_rejected_total{job="mesozoo",instance="a",service="web",reason="overflow"}', values: 0x119 0+5x60 }
      - { series: 'mesozoo_proxy_rejected_total{job="mesozoo",instance="a",service="once",reason="timeout"}', values: 0x152 9x27 }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="MesozooProxyRejecting"}', eval_time: 119m, exp_samples: [] }
      - expr: count by (service) (ALERTS{alertname="MesozooProxyRejecting",alertstate="firing"})
        eval_time: 155m
        exp_samples: [{ labels: '{service="web"}', value: 1 }]
  - name: MesozooDiskFilling
    interval: 1m
    input_series:
      - { series: 'mesozoo_disk_size_bytes{job="mesozoo",instance="a"}', values: 100x180 }
      - { series: 'mesozoo_disk_available_bytes{job="mesozoo",instance="a"}', values: 11x119 9x60 }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="MesozooDiskFilling"}', eval_time: 119m, exp_samples: [] }
      - expr: count by (job, alertstate) (ALERTS{alertname="MesozooDiskFilling"})
        eval_time: 155m
        exp_samples: [{ labels: '{job="mesozoo",alertstate="firing"}', value: 1 }]
  - name: MesozooVolumeFilling
    interval: 1m
    input_series:
      - { series: 'mesozoo_volume_size_bytes{job="mesozoo",instance="a"}', values: 100x180 }
      - { series: 'mesozoo_volume_used_bytes{job="mesozoo",instance="a"}', values: 79x119 80x60 }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="MesozooVolumeFilling"}', eval_time: 119m, exp_samples: [] }
      - expr: count by (job, alertstate) (ALERTS{alertname="MesozooVolumeFilling"})
        eval_time: 155m
        exp_samples: [{ labels: '{job="mesozoo",alertstate="firing"}', value: 1 }]
  - name: MesozooVolumeLost
    interval: 1m
    input_series:
      - { series: 'mesozoo_volumes_lost{job="mesozoo",instance="a"}', values: 0x119 1x60 }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="MesozooVolumeLost"}', eval_time: 119m, exp_samples: [] }
      - expr: count by (job, alertstate) (ALERTS{alertname="MesozooVolumeLost"})
        eval_time: 155m
        exp_samples: [{ labels: '{job="mesozoo",alertstate="firing"}', value: 1 }]
  - name: MesozooCertificateExpiring
    interval: 1m
    input_series:
      - { series: 'mesozoo_certificate_expiry_timestamp_seconds{job="mesozoo",instance="a"}', values: 1216800x180 }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="MesozooCertificateExpiring"}', eval_time: 119m, exp_samples: [] }
      - expr: count by (job, alertstate) (ALERTS{alertname="MesozooCertificateExpiring"})
        eval_time: 155m
        exp_samples: [{ labels: '{job="mesozoo",alertstate="firing"}', value: 1 }]
  - name: MesozooBackupOld
    interval: 1m
    input_series:
      - { series: 'mesozoo_last_backup_timestamp_seconds{job="mesozoo",instance="a"}', values: -82800x180 }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="MesozooBackupOld"}', eval_time: 119m, exp_samples: [] }
      - expr: count by (job, alertstate) (ALERTS{alertname="MesozooBackupOld"})
        eval_time: 155m
        exp_samples: [{ labels: '{job="mesozoo",alertstate="firing"}', value: 1 }]
