# promtool test rules fanfold-alerts_test.yml: what fires after an hour of each of these, and that nothing else does.
rule_files: [fanfold-alerts.yml]
evaluation_interval: 1m
tests:
  - name: three nodes at work, one of them behind for a moment; a deploy; a paused queue
    interval: 1m
    input_series:
      - {series: 'fanfold_node_info{job="f", instance="n1"}', values: 1x60}
      - {series: 'fanfold_node_has_leader{job="f", instance="n1"}', values: 1x4 0 1x60}
      - {series: 'fanfold_node_ready{job="f", instance="n1"}', values: 1x4 0 1x60}
      - {series: 'fanfold_members{job="f", instance="n1", reachable="no"}', values: 0x4 1 0x60}
      - {series: 'fanfold_node_behind_entries{job="f", instance="n1"}', values: 0x4 90000 0x60}
      - {series: 'fanfold_node_clock_ahead_seconds{job="f", instance="n1"}', values: 0.02x60}
      - {series: 'fanfold_node_disk_free_bytes{job="f", instance="n1"}', values: 50000000000x60}
      - {series: 'fanfold_queue_oldest_wait_seconds{job="f", namespace="d", queue="paused"}', values: 0+60x60}
      - {series: 'fanfold_queue_slots{job="f", namespace="d", queue="paused"}', values: 0x60}
      - {series: 'fanfold_queue_paused{job="f", namespace="d", queue="paused"}', values: 1x60}
      - {series: 'fanfold_queue_oldest_wait_seconds{job="f", namespace="d", queue="served"}', values: 0+60x60}
      - {series: 'fanfold_queue_slots{job="f", namespace="d", queue="served"}', values: 8x60}
      - {series: 'fanfold_queue_budget_used_ratio{job="f", namespace="d", queue="served"}', values: 0.5x60}
      - {series: 'fanfold_workers_lost_total{job="f"}', values: 7x20 8x40}
      - {series: 'fanfold_tasks_dead_total{job="f"}', values: 7x60}
      - {series: 'fanfold_webhook_attempts_failed_total{job="f"}', values: 0+1x60}
      - {series: 'fanfold_webhooks_delivered_total{job="f"}', values: 0+9x60}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples: []
  - name: one of three nodes is left
    interval: 1m
    input_series:
      - {series: 'fanfold_node_info{job="f", instance="n1"}', values: 1x60}
      - {series: 'fanfold_node_has_leader{job="f", instance="n1"}', values: 0x60}
      - {series: 'fanfold_node_ready{job="f", instance="n1"}', values: 0x60}
      - {series: 'fanfold_members{job="f", instance="n1", reachable="no"}', values: 2x60}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="FanfoldNoLeader"}', value: 1}
          - {labels: '{alertname="FanfoldNodeMissing"}', value: 1}
  - name: a slow disk on n1, occasional stalls on n2, and no writes on n3
    interval: 1m
    input_series:
      - {series: 'fanfold_node_info{job="f", instance="n1"}', values: 1x60}
      - {series: 'fanfold_node_sync_seconds_bucket{job="f", instance="n1", le="0.1"}', values: 0+10x60}
      - {series: 'fanfold_node_sync_seconds_bucket{job="f", instance="n1", le="0.5"}', values: 0+100x60}
      - {series: 'fanfold_node_sync_seconds_bucket{job="f", instance="n1", le="+Inf"}', values: 0+100x60}
      - {series: 'fanfold_node_sync_seconds_bucket{job="f", instance="n2", le="0.1"}', values: 0+90x60}
      - {series: 'fanfold_node_sync_seconds_bucket{job="f", instance="n2", le="0.5"}', values: 0+95x60}
      - {series: 'fanfold_node_sync_seconds_bucket{job="f", instance="n2", le="+Inf"}', values: 0+100x60}
      - {series: 'fanfold_node_sync_seconds_bucket{job="f", instance="n3", le="0.1"}', values: 0x60}
      - {series: 'fanfold_node_sync_seconds_bucket{job="f", instance="n3", le="0.5"}', values: 5x60}
      - {series: 'fanfold_node_sync_seconds_bucket{job="f", instance="n3", le="+Inf"}', values: 5x60}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="FanfoldDiskSlow", instance="n1"}', value: 1}
  - name: nothing answers
    interval: 1m
    input_series:
      - {series: 'up{job="f", instance="n1"}', values: 0x60}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="FanfoldSilent"}', value: 1}
  - name: a state stands still
    interval: 1m
    input_series:
      - {series: 'fanfold_node_info{job="f", instance="n1"}', values: 1x60}
      - {series: 'fanfold_node_has_leader{job="f", instance="n1"}', values: 1x60}
      - {series: 'fanfold_node_ready{job="f", instance="n1"}', values: 0x60}
      - {series: 'fanfold_node_behind_entries{job="f", instance="n1"}', values: 0+500x60}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="FanfoldNodeLags"}', value: 1}
          - {labels: '{alertname="FanfoldNodeNotReady"}', value: 1}
  - name: a disk that has 10 GB, and an hour left
    interval: 1m
    input_series:
      - {series: 'fanfold_node_info{job="f", instance="n1"}', values: 1x60}
      - {series: 'fanfold_node_disk_free_bytes{job="f", instance="n1"}', values: 20000000000-160000000x60}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="FanfoldDiskFills"}', value: 1}
  - name: no room for new jobs
    interval: 1m
    input_series:
      - {series: 'fanfold_node_info{job="f", instance="n1"}', values: 1x60}
      - {series: 'fanfold_node_disk_rejecting{job="f", instance="n1"}', values: 1x60}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="FanfoldJobsRejected"}', value: 1}
  - name: a restored cluster that nobody has resumed
    interval: 1m
    input_series:
      - {series: 'fanfold_node_info{job="f", instance="n1"}', values: 1x60}
      - {series: 'fanfold_restore_paused{job="f", instance="n1"}', values: 1x60}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="FanfoldRestorePaused"}', value: 1}
  - name: too many workers on one node, and too little memory on another
    interval: 1m
    input_series:
      - {series: 'fanfold_node_info{job="f", instance="n1"}', values: 1x60}
      - {series: 'fanfold_node_streams_rejected_total{job="f", instance="n1"}', values: 0+30x60}
      - {series: 'fanfold_node_memory_shed_requests_total{job="f", instance="n2"}', values: 0+30x60}
      - {series: 'fanfold_node_memory_shed_requests_total{job="f", instance="n3"}', values: 5x60}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="FanfoldCallersRejected"}', value: 2}
  - name: a clock without NTP
    interval: 1m
    input_series:
      - {series: 'fanfold_node_info{job="f", instance="n1"}', values: 1x60}
      - {series: 'fanfold_node_clock_ahead_seconds{job="f", instance="n1"}', values: -3x60}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="FanfoldClockOff"}', value: 1}
  - name: nobody serves a queue
    interval: 1m
    input_series:
      - {series: 'fanfold_node_info{job="f", instance="n1"}', values: 1x60}
      - {series: 'fanfold_queue_oldest_wait_seconds{job="f", namespace="d", queue="mail"}', values: 0+60x60}
      - {series: 'fanfold_queue_slots{job="f", namespace="d", queue="mail"}', values: 0x60}
      - {series: 'fanfold_queue_paused{job="f", namespace="d", queue="mail"}', values: 0x60}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="FanfoldQueueWithoutWorkers"}', value: 1}
  - name: on Kubernetes, nobody serves a queue whose name another namespace also has
    interval: 1m
    input_series:
      - {series: 'fanfold_node_info{job="f", instance="n1"}', values: 1x60}
      - {series: 'fanfold_queue_oldest_wait_seconds{job="f", namespace="prod", exported_namespace="eu", queue="mail"}', values: 0+60x60}
      - {series: 'fanfold_queue_slots{job="f", namespace="prod", exported_namespace="eu", queue="mail"}', values: 0x60}
      - {series: 'fanfold_queue_slots{job="f", namespace="prod", exported_namespace="us", queue="mail"}', values: 8x60}
    promql_expr_test:
      - expr: count by (alertname, exported_namespace) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="FanfoldQueueWithoutWorkers", exported_namespace="eu"}', value: 1}
  - name: a queue is full
    interval: 1m
    input_series:
      - {series: 'fanfold_node_info{job="f", instance="n1"}', values: 1x60}
      - {series: 'fanfold_queue_budget_used_ratio{job="f", namespace="d", queue="mail"}', values: 1x60}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="FanfoldBudgetUsed"}', value: 1}
  - name: the cluster is full
    interval: 1m
    input_series:
      - {series: 'fanfold_node_info{job="f", instance="n1"}', values: 1x60}
      - {series: 'fanfold_budget_used_ratio{job="f"}', values: 0.95x60}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="FanfoldBudgetUsed"}', value: 1}
  - name: a task dies
    interval: 1m
    input_series:
      - {series: 'fanfold_node_info{job="f", instance="n1"}', values: 1x60}
      - {series: 'fanfold_tasks_dead_total{job="f"}', values: 3x25 4x29 5x5}
      - {series: 'fanfold_problems{job="f", code="DEAD_JOBS", severe="false"}', values: _x56 1x4}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"}) # its parent has handled the first failure
        eval_time: 30m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="FanfoldTasksDie"}', value: 1}
  - name: a refund is refused
    interval: 1m
    input_series:
      - {series: 'fanfold_node_info{job="f", instance="n1"}', values: 1x60}
      - {series: 'fanfold_jobs_not_undone{job="f", instance="n1"}', values: 0x40 1x60}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="FanfoldNotUndone"}', value: 1}
  - name: a job is quarantined; an older internal error is no news
    interval: 1m
    input_series:
      - {series: 'fanfold_node_info{job="f", instance="n1"}', values: 1x120}
      - {series: 'fanfold_internal_errors_total{job="f", instance="n1", action="rejected"}', values: 4x120}
      - {series: 'fanfold_internal_errors_total{job="f", instance="n1", action="quarantined"}', values: 0x29 1x90}
      - {series: 'fanfold_internal_errors_total{job="f", instance="n2", action="quarantined"}', values: 0x29 1x90}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 29m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="FanfoldInternalError"}', value: 1}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples: []
  - name: a deploy holds jobs
    interval: 1m
    input_series:
      - {series: 'fanfold_node_info{job="f", instance="n1"}', values: 1x60}
      - {series: 'fanfold_function_held_jobs{job="f", namespace="n", task="pay"}', values: 3x60}
      - {series: 'fanfold_function_held_info{job="f", namespace="n", task="pay", entry="2", reason="panic"}', values: 1x60}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="FanfoldJobsHeld"}', value: 1}
    alert_rule_test:
      - alertname: FanfoldJobsHeld
        eval_time: 1h
        exp_alerts:
          - exp_labels: {job: f, namespace: n, task: pay, severity: critical}
            exp_annotations:
              summary: '3 job(s) of function pay are held, at entry 2: panic.'
              runbook_url: https://github.com/fanfold/fanfold/blob/main/docs/alerts.md#fanfoldjobsheld
  - name: workers crash
    interval: 1m
    input_series:
      - {series: 'fanfold_node_info{job="f", instance="n1"}', values: 1x60}
      - {series: 'fanfold_workers_lost_total{job="f"}', values: 0+1x60}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="FanfoldWorkersLost"}', value: 1}
  - name: ticks while the cluster was down
    interval: 1m
    input_series:
      - {series: 'fanfold_node_info{job="f", instance="n1"}', values: 1x60}
      - {series: 'fanfold_schedule_ticks_missed_total{job="f"}', values: 0x55 4x5}
      - {series: 'fanfold_schedule_ticks_refused_total{job="f"}', values: 0x60}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="FanfoldTicksLost"}', value: 1}
  - name: a schedule whose job does not end
    interval: 1m
    input_series:
      - {series: 'fanfold_node_info{job="f", instance="n1"}', values: 1x60}
      - {series: 'fanfold_schedule_ticks_skipped_total{job="f"}', values: 0+1x60}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="FanfoldTicksSkipped"}', value: 1}
  - name: a receiver is down
    interval: 1m
    input_series:
      - {series: 'fanfold_node_info{job="f", instance="n1"}', values: 1x60}
      - {series: 'fanfold_webhook_attempts_failed_total{job="f"}', values: 0+1x60}
      - {series: 'fanfold_webhooks_delivered_total{job="f"}', values: 5x60}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="FanfoldWebhooksFail"}', value: 1}
  - name: a backup follows for half an hour, and another cluster has none
    interval: 1m
    input_series:
      - {series: 'fanfold_node_info{job="f", instance="n1"}', values: 1x60}
      - {series: 'fanfold_node_applied_index{job="f", instance="n1"}', values: 10+100x60}
      - {series: 'fanfold_node_backed_up_index{job="f", instance="n1"}', values: 5+100x30 0x29}
      - {series: 'fanfold_node_applied_index{job="g", instance="n1"}', values: 10+100x60}
      - {series: 'fanfold_node_backed_up_index{job="g", instance="n1"}', values: 0x60}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="FanfoldBackupBehind"}', value: 1}
  - name: one cluster never had a backup; the others are new, down, or have just restarted
    interval: 1m
    input_series:
      - {series: 'fanfold_node_backup_following{job="never"}', values: 0x60}
      - {series: 'fanfold_node_backup_following{job="new"}', values: _x40 0x20}
      - {series: 'fanfold_node_backup_following{job="down"}', values: 0x40}
      - {series: 'fanfold_node_backup_following{job="gap"}', values: 1x45 0x14}
      - {series: 'fanfold_restorable_until_timestamp_seconds{job="gap"}', values: 0+60x45 stale}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="FanfoldBackupMissing", alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - {labels: '{job="never"}', value: 1}
  - name: a backup starts after ten minutes and never stores anything
    interval: 1m
    input_series:
      - {series: 'fanfold_node_info{job="f", instance="n1"}', values: 1x20}
      - {series: 'fanfold_node_applied_index{job="f", instance="n1"}', values: 10x20}
      - {series: 'fanfold_node_backed_up_index{job="f", instance="n1"}', values: 0x20}
      - {series: 'fanfold_node_backup_following{job="f", instance="n1"}', values: 0x9 1x10}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="FanfoldBackupBehind"}', value: 1}
  - name: an idle cluster loses its backup's destination and its third voter; another has a single node
    interval: 1m
    input_series:
      - {series: 'fanfold_node_info{job="f", instance="n1"}', values: 1x40}
      - {series: 'fanfold_restorable_until_timestamp_seconds{job="f", instance="n1"}', values: 0+60x20 0x19}
      - {series: 'fanfold_node_leads{job="f", instance="n1"}', values: 1x40}
      - {series: 'fanfold_failures_tolerated{job="f", instance="n1"}', values: 1x20 0x19}
      - {series: 'fanfold_members{job="f", instance="n1", reachable="yes"}', values: 3x20 2x19}
      - {series: 'fanfold_node_leads{job="g", instance="n1"}', values: 1x40}
      - {series: 'fanfold_failures_tolerated{job="g", instance="n1"}', values: 0x40}
      - {series: 'fanfold_members{job="g", instance="n1", reachable="yes"}', values: 1x40}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 35m
        exp_samples:
          - {labels: '{alertname="FanfoldBackupBehind"}', value: 1}
          - {labels: '{alertname="FanfoldNoFailureTolerated"}', value: 1}
  - name: one node has diverged; in another cluster two nodes differ without a majority
    interval: 1m
    input_series:
      - {series: 'fanfold_node_info{job="f", instance="n1"}', values: 1x60}
      - {series: 'fanfold_node_state_diverged{job="f", instance="n1"}', values: 0x60}
      - {series: 'fanfold_node_state_disputed{job="f", instance="n1"}', values: 0x60}
      - {series: 'fanfold_node_state_diverged{job="f", instance="n2"}', values: 0x19 1x40}
      - {series: 'fanfold_node_state_disputed{job="g", instance="n1"}', values: 0x39 1x20}
      - {series: 'fanfold_node_state_disputed{job="g", instance="n2"}', values: 0x39 1x20}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 19m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="FanfoldStateMismatch"}', value: 1}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="FanfoldStateMismatch"}', value: 3}
  - name: a certificate and a token enter their notice periods after 30 minutes
    interval: 1m
    input_series:
      - {series: 'fanfold_node_info{job="f", instance="n1"}', values: 1x60}
      - {series: 'fanfold_node_certificate_expiry_timestamp_seconds{job="f", instance="n1"}', values: 2593800x60}
      - {series: 'fanfold_token_expiry_timestamp_seconds{job="f", instance="n1", role="work"}', values: 606600x60}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 29m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 32m
        exp_samples:
          - {labels: '{alertname="FanfoldCertificateExpires"}', value: 1}
          - {labels: '{alertname="FanfoldTokenExpires"}', value: 1}
  - name: a severe problem on two nodes, with a gap, that ends; a brief one; one that is not severe
    interval: 30s
    input_series:
      - {series: 'fanfold_node_info{job="f", instance="n1"}', values: 1x120}
      - series: 'fanfold_problems{job="f", instance="n1", code="FAILING", severe="true", namespace="d", task="mail"}'
        values: 1x19 stale 1x19 stale
      - series: 'fanfold_problems{job="f", instance="n2", code="FAILING", severe="true", namespace="d", task="mail"}'
        values: 1x19 stale 1x19 stale
      - series: 'fanfold_problems{job="f", instance="n1", code="QUOTA_FULL", severe="true", namespace="d", queue="q"}'
        values: _x16 1x2 stale
      - series: 'fanfold_problems{job="f", instance="n1", code="DEAD_JOBS", severe="false", namespace="d"}'
        values: 1x120
    alert_rule_test:
      - {alertname: FanfoldProblem, eval_time: 2m, exp_alerts: []}
      - alertname: FanfoldProblem
        eval_time: 10m
        exp_alerts:
          - exp_labels: {job: f, code: FAILING, namespace: d, task: mail, severity: critical}
            exp_annotations:
              summary: 'f has a severe problem: FAILING, task mail. Run fanfold doctor.'
              runbook_url: https://github.com/fanfold/fanfold/blob/main/docs/alerts.md#fanfoldproblem
      - {alertname: FanfoldProblem, eval_time: 22m, exp_alerts: []}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="FanfoldProblem"}', value: 1}
