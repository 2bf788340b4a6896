# Alert rules for Prometheus. Each cluster, or single server, must be a job of its own with "stentor" in its name.
# docs/metrics.md says what to do about each alert. alerts.test.yml has their tests.
groups:
  - name: stentor-availability
    rules:
      - alert: StentorUnavailable
        expr: count by (job) (up{job=~".*stentor.*"}) unless on (job) stentor_ready == 1
        # With a scrape every 15 seconds, two in a row. A quick restart of a single server raises no alert.
        for: 10s
        labels: { severity: critical }
        annotations: { summary: "No server of {{ $labels.job }} is ready, so nobody can log in." }
      - alert: StentorWritesStalled
        # The metric is an age, so the rule need not wait. `stentor status` warns from the same age on.
        expr: max by (job) (stentor_store_oldest_write_seconds) >= 10
        labels: { severity: critical }
        annotations: { summary: "{{ $labels.job }} cannot write to its store, so messages are not acknowledged." }
      - alert: StentorNotMonitored
        expr: absent(up{job=~".*stentor.*"})
        for: 5m
        labels: { severity: critical }
        annotations: { summary: "Prometheus has no target in a job with stentor in its name." }
      - alert: StentorDown
        expr: up{job=~".*stentor.*"} == 0
        for: 2m
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} does not respond to Prometheus scrapes." }
      - alert: StentorNotReady
        expr: stentor_ready == 0
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} runs, but is not ready." }
      - alert: StentorRestarting
        expr: resets(stentor_uptime_seconds[30m]) >= 3
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} has started {{ $value }} times in 30 minutes." }
      - alert: StentorCertificateExpiring
        expr: max by (job) (stentor_certificates_expiring) > 0
        for: 10m
        labels: { severity: warning }
        annotations: { summary: "A certificate of {{ $labels.job }} expires soon, or has expired." }
      - alert: StentorCertificateOrdersFailing
        # The first three attempts are within 11 minutes.
        expr: max by (job) (stentor_certificate_orders_failing) > 0
        for: 30m
        labels: { severity: warning }
        annotations: { summary: "Domains of {{ $labels.job }} get no new certificate: {{ $value }}." }
      - alert: StentorBackupOverdue
        expr: stentor_backup_overdue == 1
        for: 10m
        labels: { severity: critical }
        annotations: { summary: "The backup of {{ $labels.instance }} is overdue." }

  # Each part of the server reports its own health. These rules pass the reports on, whatever their subject.
  - name: stentor-health
    rules:
      - alert: StentorUrgentProblem
        expr: max by (job, subject) (stentor_health_alerts{urgent="true"}) > 0
        for: 5m
        labels: { severity: critical }
        annotations: { summary: "Users of {{ $labels.job }} are affected by a problem with: {{ $labels.subject }}." }
      - alert: StentorNeedsAttention
        expr: max by (job, subject) (stentor_health_alerts{urgent="false"}) > 0
        for: 30m
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.job }} needs attention for: {{ $labels.subject }}." }

  - name: stentor-cluster
    rules:
      - alert: StentorLeaseExpired
        expr: stentor_cluster_lease_seconds == 0
        for: 1m
        labels: { severity: critical }
        annotations: { summary: "{{ $labels.instance }} has no lease, so it sends nothing." }
      - alert: StentorMemberMissing
        expr: max by (job) (stentor_cluster_members) < count by (job) (up{job=~".*stentor.*"})
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.job }} has fewer cluster members than Prometheus has targets: {{ $value }}." }
      - alert: StentorMembersUnlinked
        expr: stentor_cluster_members_unlinked > 0
        for: 2m
        labels: { severity: critical }
        annotations: { summary: "{{ $labels.instance }} has no link to {{ $value }} of the cluster members, so messages are queued." }
      - alert: StentorLinksCongested
        # Half of what a member keeps for another one.
        expr: stentor_cluster_links_waiting_bytes > 16 * 1024 * 1024
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "Other cluster members do not keep up with {{ $labels.instance }}." }

  - name: stentor-latency
    rules:
      - alert: StentorSlowAcknowledgements
        expr: histogram_quantile(0.99, sum by (job, le) (rate(stentor_acknowledgement_seconds_bucket[5m]))) > 1
        for: 10m
        labels: { severity: warning }
        annotations: { summary: "One acknowledgement in 100 of {{ $labels.job }} takes more than a second." }
      - alert: StentorSlowCommits
        expr: histogram_quantile(0.99, sum by (job, le) (rate(stentor_store_commit_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations: { summary: "One commit in 100 of {{ $labels.job }} takes more than half a second." }
      - alert: StentorSlowLogins
        # The median of at least 30 logins, because a login includes the client's network.
        expr: |
          histogram_quantile(0.5, sum by (job, le) (rate(stentor_login_seconds_bucket[5m]))) > 2.5
          and sum by (job) (increase(stentor_login_seconds_count[5m])) >= 30
        for: 10m
        labels: { severity: warning }
        annotations: { summary: "Half of the logins at {{ $labels.job }} take more than 2.5 seconds." }

  - name: stentor-errors
    rules:
      - alert: StentorWritesRefused
        expr: increase(stentor_store_write_sets_total{outcome!="committed"}[10m]) > 0
        labels: { severity: warning }
        annotations: { summary: "The store has refused writes of {{ $labels.instance }}: {{ $labels.outcome }}." }
      - alert: StentorDataUnreadable
        # Entities are loaded at the start, before Prometheus has seen the counter at 0.
        expr: |
          increase(stentor_store_unreadable_total[1h]) > 0
          or (stentor_store_unreadable_total > 0 and on (job, instance) stentor_uptime_seconds < 3600)
        labels: { severity: critical }
        annotations: { summary: "{{ $labels.instance }} could not read stored data: {{ $labels.reason }}." }
      - alert: StentorOverloaded
        expr: increase(stentor_events_refused_total[10m]) > 0
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} has refused messages, because a queue was full." }
      - alert: StentorLimitReached
        expr: increase(stentor_limits_reached_total[10m]) > 0
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} has dropped or skipped something because of a limit." }
      - alert: StentorWebhookBehind
        expr: max by (job, webhook) (stentor_webhook_backlog_age_seconds) > 300
        labels: { severity: warning }
        annotations: { summary: "Events have waited for the webhook {{ $labels.webhook }} for more than 5 minutes." }
      - alert: StentorWebhookDropping
        expr: sum by (job, webhook) (increase(stentor_webhook_dropped_total[10m])) > 0
        labels: { severity: critical }
        annotations: { summary: "The backlog of the webhook {{ $labels.webhook }} is full, and events are dropped." }
      - alert: StentorUploadsRefused
        expr: increase(stentor_uploads_refused_total[10m]) > 0
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} has refused files, because there is no space." }
      - alert: StentorUploadsFailing
        expr: increase(stentor_uploads_failed_total[10m]) > 0
        labels: { severity: warning }
        annotations: { summary: "The disk or the bucket of {{ $labels.instance }} has not taken files." }
