# For "promtool test rules". Each fault begins after two hours; until then its alert must not even be pending.
rule_files: [alerts.yml]
tests:
  - name: MesozooProblem
    interval: 1m
    input_series:
      - { series: 'mesozoo_problem{job="mesozoo",code="A",object="a",severity="degraded",muted="false"}', values: _x120 1x60 }
      - { series: 'mesozoo_problem{job="mesozoo",code="B",object="a",severity="warning",muted="false"}', values: _x120 1x60 }
      - { series: 'mesozoo_problem{job="mesozoo",code="C",object="a",severity="degraded",muted="true"}', values: 1x180 }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="MesozooProblem"}', eval_time: 119m, exp_samples: [] }
      - expr: count by (code, severity) (ALERTS{alertname="MesozooProblem",alertstate="firing"})
        eval_time: 155m
        exp_samples:
          - { labels: '{code="A",severity="critical"}', value: 1 }
          - { labels: '{code="B",severity="warning"}', value: 1 }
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
  - name: MesozooQueueStalled
    interval: 1m
    input_series:
      - { series: 'mesozoo_queue_age_seconds{job="mesozoo",instance="a"}', values: 3500x119 3700x60 }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="MesozooQueueStalled"}', eval_time: 119m, exp_samples: [] }
      - expr: count by (job, alertstate) (ALERTS{alertname="MesozooQueueStalled"})
        eval_time: 155m
        exp_samples: [{ labels: '{job="mesozoo",alertstate="firing"}', value: 1 }]
  - name: MesozooServiceCrashLoop
    interval: 1m
    input_series:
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
