# Prometheus alert rules. Load them with rule_files: [fanfold-alerts.yml]. Each alert links to its runbook.
# The rules treat each scrape job as one cluster. Test: promtool test rules docs/deploy/fanfold-alerts_test.yml
groups:
  - name: fanfold
    rules:
      - alert: FanfoldNoLeader
        expr: max by (job) (fanfold_node_has_leader) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.job }} has no leader: no jobs are accepted and no tasks start.'
          runbook_url: https://github.com/fanfold/fanfold/blob/main/docs/alerts.md#fanfoldnoleader
      - alert: FanfoldSilent
        expr: absent(fanfold_node_info)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'Prometheus cannot scrape any Fanfold node.'
          runbook_url: https://github.com/fanfold/fanfold/blob/main/docs/alerts.md#fanfoldsilent
      - alert: FanfoldNodeMissing
        expr: max by (job) (fanfold_members{reachable="no"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} node(s) of {{ $labels.job }} are unreachable from another node.'
          runbook_url: https://github.com/fanfold/fanfold/blob/main/docs/alerts.md#fanfoldnodemissing
      - alert: FanfoldNoFailureTolerated
        expr: |
          max by (job) (fanfold_failures_tolerated and fanfold_node_leads == 1) == 0
          and max by (job) (fanfold_members{reachable="yes"}) > 1
          unless max by (job) (fanfold_members{reachable="no"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'One failure would stop {{ $labels.job }}.'
          runbook_url: https://github.com/fanfold/fanfold/blob/main/docs/alerts.md#fanfoldnofailuretolerated
      - alert: FanfoldNodeLags
        expr: min_over_time(fanfold_node_behind_entries[2m]) > 1000
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} lags at least {{ $value }} log entries behind.'
          runbook_url: https://github.com/fanfold/fanfold/blob/main/docs/alerts.md#fanfoldnodelags
      - alert: FanfoldNodeNotReady
        expr: fanfold_node_ready == 0 and fanfold_node_has_leader == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has a leader but is not ready to serve requests.'
          runbook_url: https://github.com/fanfold/fanfold/blob/main/docs/alerts.md#fanfoldnodenotready
      - alert: FanfoldStateMismatch
        expr: fanfold_node_state_diverged == 1 or fanfold_node_state_disputed == 1
        labels: {severity: critical}
        annotations:
          summary: 'The state of {{ $labels.instance }} differs from that of another node.'
          runbook_url: https://github.com/fanfold/fanfold/blob/main/docs/alerts.md#fanfoldstatemismatch
      - alert: FanfoldInternalError
        expr: max by (job, action) (increase(fanfold_internal_errors_total[1h])) > 0
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.job }} isolated an internal error (action: {{ $labels.action }}). Run fanfold doctor.'
          runbook_url: https://github.com/fanfold/fanfold/blob/main/docs/alerts.md#fanfoldinternalerror
      - alert: FanfoldDiskFills
        expr: fanfold_node_disk_free_bytes < 2 * 1024^3 or predict_linear(fanfold_node_disk_free_bytes[1h], 4 * 3600) < 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'The disk of {{ $labels.instance }} is nearly full, or will be full within four hours.'
          runbook_url: https://github.com/fanfold/fanfold/blob/main/docs/alerts.md#fanfolddiskfills
      - alert: FanfoldDiskSlow
        expr: histogram_quantile(0.5, rate(fanfold_node_sync_seconds_bucket[5m])) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The disk of {{ $labels.instance }} takes {{ $value | humanizeDuration }} to sync the log.'
          runbook_url: https://github.com/fanfold/fanfold/blob/main/docs/alerts.md#fanfolddiskslow
      - alert: FanfoldJobsRejected
        expr: max by (job) (fanfold_node_disk_rejecting) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'The cluster {{ $labels.job }} rejects new jobs because its disks are nearly full.'
          runbook_url: https://github.com/fanfold/fanfold/blob/main/docs/alerts.md#fanfoldjobsrejected
      - alert: FanfoldRestorePaused
        expr: max by (job) (fanfold_restore_paused) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'The cluster {{ $labels.job }} was restored from a backup, and runs no jobs until it is resumed.'
          runbook_url: https://github.com/fanfold/fanfold/blob/main/docs/alerts.md#fanfoldrestorepaused
      - alert: FanfoldCallersRejected
        expr: rate(fanfold_node_streams_rejected_total[5m]) > 0 or rate(fanfold_node_memory_shed_requests_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} rejects workers or clients for lack of file descriptors or memory.'
          runbook_url: https://github.com/fanfold/fanfold/blob/main/docs/alerts.md#fanfoldcallersrejected
      - alert: FanfoldClockOff
        expr: abs(fanfold_node_clock_ahead_seconds) > 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'The clock of {{ $labels.instance }} is off by {{ $value }} seconds.'
          runbook_url: https://github.com/fanfold/fanfold/blob/main/docs/alerts.md#fanfoldclockoff
      - alert: FanfoldProblem
        # A ServiceMonitor or PodMonitor renames Fanfold's label namespace to exported_namespace.
        # max_over_time bridges the moments in which a failing task is between two attempts.
        expr: |
          max by (job, code, namespace, exported_namespace, queue, task)
            (max_over_time(fanfold_problems{severe="true"}[1m])) > 0
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $labels.job }} has a severe problem: {{ $labels.code }}{{ with $labels.queue }}, queue {{ . }}{{ end
            }}{{ with $labels.task }}, task {{ . }}{{ end }}. Run fanfold doctor.
          runbook_url: https://github.com/fanfold/fanfold/blob/main/docs/alerts.md#fanfoldproblem
      - alert: FanfoldQueueWithoutWorkers
        expr: |
          max by (job, namespace, exported_namespace, queue) (fanfold_queue_oldest_wait_seconds) > 120
          unless max by (job, namespace, exported_namespace, queue) (fanfold_queue_slots) > 0
          unless max by (job, namespace, exported_namespace, queue) (fanfold_queue_paused) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'Queue {{ $labels.queue }} has no workers, and tasks have waited for {{ $value | humanizeDuration }}.'
          runbook_url: https://github.com/fanfold/fanfold/blob/main/docs/alerts.md#fanfoldqueuewithoutworkers
      - alert: FanfoldBudgetUsed
        expr: |
          max by (job, namespace, exported_namespace, queue) (fanfold_queue_budget_used_ratio) > 0.9
          or max by (job) (fanfold_budget_used_ratio) > 0.9
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: '{{ if $labels.queue }}Queue {{ $labels.queue }}{{ else }}The cluster{{ end }} has used {{ $value | humanizePercentage }} of its quota. At 100%, submissions are rejected.'
          runbook_url: https://github.com/fanfold/fanfold/blob/main/docs/alerts.md#fanfoldbudgetused
      - alert: FanfoldTasksDie
        expr: >-
          max by (job) (increase(fanfold_tasks_dead_total[10m])) > 0
          and max by (job) (fanfold_problems{code="DEAD_JOBS"}) > 0
        labels: {severity: warning}
        annotations:
          summary: 'Tasks in {{ $labels.job }} failed permanently. Check the dead-letter queue.'
          runbook_url: https://github.com/fanfold/fanfold/blob/main/docs/alerts.md#fanfoldtasksdie
      - alert: FanfoldNotUndone
        expr: max by (job) (fanfold_jobs_not_undone) > 0
        labels: {severity: critical}
        annotations:
          summary: 'Compensation failed for {{ $value }} job(s) in {{ $labels.job }}. Their side effects are still in place.'
          runbook_url: https://github.com/fanfold/fanfold/blob/main/docs/alerts.md#fanfoldnotundone
      - alert: FanfoldJobsHeld
        expr: max by (job, namespace, task) (fanfold_function_held_jobs) > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $value }} job(s) of function {{ $labels.task }} are held{{ with printf "fanfold_function_held_info{job=%q,namespace=%q,task=%q}"
            $labels.job $labels.namespace $labels.task | query }}, at entry {{ first . | label "entry" }}: {{ first . | label "reason" }}{{ end }}.
          runbook_url: https://github.com/fanfold/fanfold/blob/main/docs/alerts.md#fanfoldjobsheld
      - alert: FanfoldWorkersLost
        expr: max by (job) (increase(fanfold_workers_lost_total[10m])) > 3
        labels: {severity: warning}
        annotations:
          summary: 'Workers of {{ $labels.job }} are crashing or losing their connection.'
          runbook_url: https://github.com/fanfold/fanfold/blob/main/docs/alerts.md#fanfoldworkerslost
      - alert: FanfoldTicksLost
        expr: max by (job) (increase(fanfold_schedule_ticks_missed_total[10m]) + increase(fanfold_schedule_ticks_refused_total[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: 'Scheduled runs in {{ $labels.job }} were missed or rejected.'
          runbook_url: https://github.com/fanfold/fanfold/blob/main/docs/alerts.md#fanfoldtickslost
      - alert: FanfoldTicksSkipped
        expr: max by (job) (increase(fanfold_schedule_ticks_skipped_total[1h])) > 0
        labels: {severity: info}
        annotations:
          summary: 'Scheduled runs in {{ $labels.job }} were skipped because earlier runs had not finished.'
          runbook_url: https://github.com/fanfold/fanfold/blob/main/docs/alerts.md#fanfoldticksskipped
      - alert: FanfoldWebhooksFail
        expr: |
          max by (job) (increase(fanfold_webhook_attempts_failed_total[10m])) > 0
          unless max by (job) (increase(fanfold_webhooks_delivered_total[10m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'All webhook deliveries from {{ $labels.job }} are failing.'
          runbook_url: https://github.com/fanfold/fanfold/blob/main/docs/alerts.md#fanfoldwebhooksfail
      - alert: FanfoldBackupBehind
        expr: |
          min by (job)
            (timestamp(fanfold_restorable_until_timestamp_seconds) - fanfold_restorable_until_timestamp_seconds) > 60
          or max by (job) (fanfold_node_applied_index offset 1m) > (max by (job) (max_over_time(fanfold_node_backed_up_index[1d])) > 0 or 0 * (max by (job) (max_over_time(fanfold_node_backup_following[1d])) > 0))
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'The continuous backup of {{ $labels.job }} has fallen behind, or is not running.'
          runbook_url: https://github.com/fanfold/fanfold/blob/main/docs/alerts.md#fanfoldbackupbehind
      - alert: FanfoldBackupMissing
        # A new cluster has 30 minutes for its first full backup. Every running node has the first metric.
        expr: |
          (max by (job) (fanfold_node_backup_following) and max by (job) (fanfold_node_backup_following offset 30m))
          unless max by (job) (max_over_time(fanfold_restorable_until_timestamp_seconds[30m]))
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'No continuous backup protects {{ $labels.job }}.'
          runbook_url: https://github.com/fanfold/fanfold/blob/main/docs/alerts.md#fanfoldbackupmissing
      - alert: FanfoldCertificateExpires
        expr: min by (job) (fanfold_node_certificate_expiry_timestamp_seconds) - time() < 30 * 86400
        labels: {severity: warning}
        annotations:
          summary: 'A certificate of {{ $labels.job }} expires within 30 days.'
          runbook_url: https://github.com/fanfold/fanfold/blob/main/docs/alerts.md#fanfoldcertificateexpires
      - alert: FanfoldTokenExpires
        expr: min by (job, role) (fanfold_token_expiry_timestamp_seconds) - time() < 7 * 86400
        labels: {severity: warning}
        annotations:
          summary: 'A token of {{ $labels.job }} with the role {{ $labels.role }} expires within a week.'
          runbook_url: https://github.com/fanfold/fanfold/blob/main/docs/alerts.md#fanfoldtokenexpires
