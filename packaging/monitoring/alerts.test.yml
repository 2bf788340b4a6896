# Tests of the rules: promtool test rules alerts.test.yml. Most have series that must raise the alert,
# and others that must not.
rule_files: [alerts.yml]
evaluation_interval: 15s
tests:
  - name: one ready member is enough
    interval: 1m
    input_series:
      - { series: 'up{job="stentor", instance="a"}', values: 0x9 }
      - { series: 'up{job="stentor", instance="b"}', values: 1x9 }
      - { series: 'stentor_ready{job="stentor", instance="b"}', values: 1 1 0 0 0 1 }
      - { series: 'up{job="postgres", instance="c"}', values: 0x9 }
    alert_rule_test:
      - { alertname: StentorUnavailable, eval_time: 2m, exp_alerts: [] }
      - alertname: StentorUnavailable
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: critical, job: stentor }
            exp_annotations: { summary: "No server of stentor is ready, so nobody can log in." }
      - { alertname: StentorUnavailable, eval_time: 5m, exp_alerts: [] }

  - name: all members are dead
    interval: 1m
    input_series:
      - { series: 'up{job="stentor", instance="a"}', values: 0x9 }
      - { series: 'up{job="stentor", instance="b"}', values: 0x9 }
    alert_rule_test:
      - { alertname: StentorUnavailable, eval_time: 0m, exp_alerts: [] }
      - alertname: StentorUnavailable
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: critical, job: stentor }
            exp_annotations: { summary: "No server of stentor is ready, so nobody can log in." }

  - name: one missed scrape is no outage, but two are
    interval: 15s
    input_series:
      - { series: 'up{job="stentor", instance="a"}', values: 1x9 }
      - { series: 'stentor_ready{job="stentor", instance="a"}', values: 1 0 1 0 0 1 }
    alert_rule_test:
      - { alertname: StentorUnavailable, eval_time: 15s, exp_alerts: [] }
      - { alertname: StentorUnavailable, eval_time: 45s, exp_alerts: [] }
      - alertname: StentorUnavailable
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: critical, job: stentor }
            exp_annotations: { summary: "No server of stentor is ready, so nobody can log in." }

  - name: one member with an old write is enough, until it is committed
    interval: 15s
    input_series:
      - { series: 'stentor_store_oldest_write_seconds{job="stentor", instance="a"}', values: 0 9 0 10 25 0 }
      - { series: 'stentor_store_oldest_write_seconds{job="stentor", instance="b"}', values: 0.002x5 }
    alert_rule_test:
      - { alertname: StentorWritesStalled, eval_time: 15s, exp_alerts: [] }
      - alertname: StentorWritesStalled
        eval_time: 45s
        exp_alerts:
          - exp_labels: { severity: critical, job: stentor }
            exp_annotations: { summary: "stentor cannot write to its store, so messages are not acknowledged." }
      - { alertname: StentorWritesStalled, eval_time: 75s, exp_alerts: [] }

  - name: the job has another name
    interval: 1m
    input_series:
      - { series: 'up{job="stentor", instance="a"}', values: 1 1 stale }
      - { series: 'up{job="chat", instance="a"}', values: _ _ 1x20 }
    alert_rule_test:
      - { alertname: StentorNotMonitored, eval_time: 6m, exp_alerts: [] }
      - alertname: StentorNotMonitored
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations: { summary: "Prometheus has no target in a job with stentor in its name." }

  - name: a restart is no outage
    interval: 1m
    input_series:
      - { series: 'up{job="stentor", instance="a"}', values: 1 0 0 0 1 }
      - { series: 'up{job="stentor", instance="b"}', values: 1 1 0 0 1 }
      - { series: 'up{job="postgres", instance="c"}', values: 0x9 }
    alert_rule_test:
      - { alertname: StentorDown, eval_time: 2m, exp_alerts: [] }
      - alertname: StentorDown
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: warning, job: stentor, instance: a }
            exp_annotations: { summary: "a does not respond to Prometheus scrapes." }
      - { alertname: StentorDown, eval_time: 4m, exp_alerts: [] }

  - name: a start may take some minutes
    interval: 1m
    input_series:
      - { series: 'stentor_ready{job="stentor", instance="a"}', values: 0x9 }
      - { series: 'stentor_ready{job="stentor", instance="b"}', values: 0 0 0 0 1x5 }
    alert_rule_test:
      - { alertname: StentorNotReady, eval_time: 4m, exp_alerts: [] }
      - alertname: StentorNotReady
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, job: stentor, instance: a }
            exp_annotations: { summary: "a runs, but is not ready." }

  - name: an upgrade and its rollback are no loop
    interval: 1m
    input_series:
      - { series: 'stentor_uptime_seconds{job="stentor", instance="a"}', values: 900 30 90 20 80 10+60x40 }
      - { series: 'stentor_uptime_seconds{job="stentor", instance="b"}', values: 900 30 90 20+60x42 }
    alert_rule_test:
      - { alertname: StentorRestarting, eval_time: 4m, exp_alerts: [] }
      - alertname: StentorRestarting
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, job: stentor, instance: a }
            exp_annotations: { summary: "a has started 3 times in 30 minutes." }
      - { alertname: StentorRestarting, eval_time: 40m, exp_alerts: [] }

  - name: one member has missed the renewal
    interval: 1m
    input_series:
      - { series: 'stentor_certificates_expiring{job="stentor", instance="a"}', values: 0 0 1x18 }
      - { series: 'stentor_certificates_expiring{job="stentor", instance="b"}', values: 0x20 }
      - { series: 'stentor_certificates_expiring{job="stentor-calm", instance="c"}', values: 0x20 }
    alert_rule_test:
      - { alertname: StentorCertificateExpiring, eval_time: 11m, exp_alerts: [] }
      - alertname: StentorCertificateExpiring
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: warning, job: stentor }
            exp_annotations: { summary: "A certificate of stentor expires soon, or has expired." }

  - name: a domain gets no certificate
    interval: 1m
    input_series:
      - { series: 'stentor_certificate_orders_failing{job="stentor", instance="a"}', values: 2x40 }
      - { series: 'stentor_certificate_orders_failing{job="stentor-calm", instance="b"}', values: 1x11 0x28 }
    alert_rule_test:
      - alertname: StentorCertificateOrdersFailing
        eval_time: 30m
        exp_alerts:
          - exp_labels: { severity: warning, job: stentor }
            exp_annotations: { summary: "Domains of stentor get no new certificate: 2." }

  - name: a failover of the database is no outage
    interval: 1m
    input_series:
      - { series: 'stentor_cluster_lease_seconds{job="stentor", instance="a"}', values: 2.5 0 0 2.5 }
      - { series: 'stentor_cluster_lease_seconds{job="stentor", instance="b"}', values: 2.5 2.5 0 2.5 }
    alert_rule_test:
      - { alertname: StentorLeaseExpired, eval_time: 1m, exp_alerts: [] }
      - alertname: StentorLeaseExpired
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: critical, job: stentor, instance: a }
            exp_annotations: { summary: "a has no lease, so it sends nothing." }
      - { alertname: StentorLeaseExpired, eval_time: 3m, exp_alerts: [] }

  - name: a server runs, and has not joined
    interval: 1m
    input_series:
      - { series: 'up{job="stentor", instance="a"}', values: 1x9 }
      - { series: 'up{job="stentor", instance="b"}', values: 1x9 }
      - { series: 'stentor_cluster_members{job="stentor", instance="a"}', values: 1x9 }
      - { series: 'up{job="stentor-calm", instance="c"}', values: 1x9 }
      - { series: 'stentor_cluster_members{job="stentor-calm", instance="c"}', values: 1x9 }
      - { series: 'up{job="stentor-alone", instance="d"}', values: 1x9 }
    alert_rule_test:
      - { alertname: StentorMemberMissing, eval_time: 4m, exp_alerts: [] }
      - alertname: StentorMemberMissing
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, job: stentor }
            exp_annotations: { summary: "stentor has fewer cluster members than Prometheus has targets: 1." }

  - name: a link may be down for a moment
    interval: 1m
    input_series:
      - { series: 'stentor_cluster_members_unlinked{job="stentor", instance="a"}', values: 2x9 }
      - { series: 'stentor_cluster_members_unlinked{job="stentor", instance="b"}', values: 0 1 1 0 }
    alert_rule_test:
      - { alertname: StentorMembersUnlinked, eval_time: 1m, exp_alerts: [] }
      - alertname: StentorMembersUnlinked
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: critical, job: stentor, instance: a }
            exp_annotations: { summary: "a has no link to 2 of the cluster members, so messages are queued." }

  - name: much waits on links
    interval: 1m
    input_series:
      - { series: 'stentor_cluster_links_waiting_bytes{job="stentor", instance="a"}', values: 20000000x9 }
      - { series: 'stentor_cluster_links_waiting_bytes{job="stentor", instance="b"}', values: 1000000x9 }
    alert_rule_test:
      - { alertname: StentorLinksCongested, eval_time: 4m, exp_alerts: [] }
      - alertname: StentorLinksCongested
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, job: stentor, instance: a }
            exp_annotations: { summary: "Other cluster members do not keep up with a." }

  - name: 2 acknowledgements in 100 are slow, and 5 in 1,000 are allowed
    interval: 1m
    input_series:
      - { series: 'stentor_acknowledgement_seconds_bucket{job="stentor", instance="a", le="1"}', values: 0+980x20 }
      - { series: 'stentor_acknowledgement_seconds_bucket{job="stentor", instance="a", le="2.5"}', values: 0+1000x20 }
      - { series: 'stentor_acknowledgement_seconds_bucket{job="stentor", instance="a", le="+Inf"}', values: 0+1000x20 }
      - { series: 'stentor_acknowledgement_seconds_bucket{job="stentor-calm", instance="b", le="1"}', values: 0+995x20 }
      - { series: 'stentor_acknowledgement_seconds_bucket{job="stentor-calm", instance="b", le="2.5"}', values: 0+1000x20 }
      - { series: 'stentor_acknowledgement_seconds_bucket{job="stentor-calm", instance="b", le="+Inf"}', values: 0+1000x20 }
    alert_rule_test:
      - { alertname: StentorSlowAcknowledgements, eval_time: 10m, exp_alerts: [] }
      - alertname: StentorSlowAcknowledgements
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: warning, job: stentor }
            exp_annotations: { summary: "One acknowledgement in 100 of stentor takes more than a second." }

  - name: 2 commits in 100 are slow, and 5 in 1,000 are allowed
    interval: 1m
    input_series:
      - { series: 'stentor_store_commit_seconds_bucket{job="stentor", instance="a", le="0.5"}', values: 0+980x20 }
      - { series: 'stentor_store_commit_seconds_bucket{job="stentor", instance="a", le="1"}', values: 0+1000x20 }
      - { series: 'stentor_store_commit_seconds_bucket{job="stentor", instance="a", le="+Inf"}', values: 0+1000x20 }
      - { series: 'stentor_store_commit_seconds_bucket{job="stentor-calm", instance="b", le="0.5"}', values: 0+995x20 }
      - { series: 'stentor_store_commit_seconds_bucket{job="stentor-calm", instance="b", le="1"}', values: 0+1000x20 }
      - { series: 'stentor_store_commit_seconds_bucket{job="stentor-calm", instance="b", le="+Inf"}', values: 0+1000x20 }
    alert_rule_test:
      - { alertname: StentorSlowCommits, eval_time: 10m, exp_alerts: [] }
      - alertname: StentorSlowCommits
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: warning, job: stentor }
            exp_annotations: { summary: "One commit in 100 of stentor takes more than half a second." }

  - name: some slow phones are allowed, also on a quiet server
    interval: 1m
    input_series:
      - { series: 'stentor_login_seconds_bucket{job="stentor", instance="a", le="2.5"}', values: 0+40x20 }
      - { series: 'stentor_login_seconds_bucket{job="stentor", instance="a", le="5"}', values: 0+100x20 }
      - { series: 'stentor_login_seconds_bucket{job="stentor", instance="a", le="+Inf"}', values: 0+100x20 }
      - { series: 'stentor_login_seconds_count{job="stentor", instance="a"}', values: 0+100x20 }
      - { series: 'stentor_login_seconds_bucket{job="stentor-calm", instance="b", le="2.5"}', values: 0+60x20 }
      - { series: 'stentor_login_seconds_bucket{job="stentor-calm", instance="b", le="5"}', values: 0+100x20 }
      - { series: 'stentor_login_seconds_bucket{job="stentor-calm", instance="b", le="+Inf"}', values: 0+100x20 }
      - { series: 'stentor_login_seconds_count{job="stentor-calm", instance="b"}', values: 0+100x20 }
      - { series: 'stentor_login_seconds_bucket{job="stentor-quiet", instance="c", le="2.5"}', values: 0+0x20 }
      - { series: 'stentor_login_seconds_bucket{job="stentor-quiet", instance="c", le="5"}', values: 0+1x20 }
      - { series: 'stentor_login_seconds_bucket{job="stentor-quiet", instance="c", le="+Inf"}', values: 0+1x20 }
      - { series: 'stentor_login_seconds_count{job="stentor-quiet", instance="c"}', values: 0+1x20 }
    alert_rule_test:
      - { alertname: StentorSlowLogins, eval_time: 10m, exp_alerts: [] }
      - alertname: StentorSlowLogins
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: warning, job: stentor }
            exp_annotations: { summary: "Half of the logins at stentor take more than 2.5 seconds." }

  - name: writes are fenced
    interval: 1m
    input_series:
      - { series: 'stentor_store_write_sets_total{job="stentor", instance="a", outcome="committed"}', values: 0+100x20 }
      - { series: 'stentor_store_write_sets_total{job="stentor", instance="a", outcome="fenced"}', values: 0 0 1x18 }
      - { series: 'stentor_store_write_sets_total{job="stentor", instance="a", outcome="failed"}', values: 0x20 }
    alert_rule_test:
      - { alertname: StentorWritesRefused, eval_time: 1m, exp_alerts: [] }
      - alertname: StentorWritesRefused
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: warning, job: stentor, instance: a, outcome: fenced }
            exp_annotations: { summary: "The store has refused writes of a: fenced." }
      - { alertname: StentorWritesRefused, eval_time: 15m, exp_alerts: [] }

  - name: damage is met while a server runs, or at its start
    interval: 1m
    input_series:
      - { series: 'stentor_store_unreadable_total{job="stentor", instance="a", reason="damaged"}', values: 3 3 4x70 }
      - { series: 'stentor_uptime_seconds{job="stentor", instance="a"}', values: 9000+60x72 }
      - { series: 'stentor_store_unreadable_total{job="stentor", instance="b", reason="newer"}', values: _ _ 1x70 }
      - { series: 'stentor_store_unreadable_total{job="stentor", instance="b", reason="damaged"}', values: _ _ 0x70 }
      - { series: 'stentor_uptime_seconds{job="stentor", instance="b"}', values: _ _ 10+60x70 }
    alert_rule_test:
      - { alertname: StentorDataUnreadable, eval_time: 1m, exp_alerts: [] }
      - alertname: StentorDataUnreadable
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: critical, job: stentor, instance: a, reason: damaged }
            exp_annotations: { summary: "a could not read stored data: damaged." }
          - exp_labels: { severity: critical, job: stentor, instance: b, reason: newer }
            exp_annotations: { summary: "b could not read stored data: newer." }
      - { alertname: StentorDataUnreadable, eval_time: 70m, exp_alerts: [] }

  - name: messages are refused now, and not before a restart
    interval: 1m
    input_series:
      - { series: 'stentor_events_refused_total{job="stentor", instance="a"}', values: 0 0 5x18 }
      - { series: 'stentor_events_refused_total{job="stentor", instance="b"}', values: 7 7 0x18 }
    alert_rule_test:
      - { alertname: StentorOverloaded, eval_time: 1m, exp_alerts: [] }
      - alertname: StentorOverloaded
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: warning, job: stentor, instance: a }
            exp_annotations: { summary: "a has refused messages, because a queue was full." }
      - { alertname: StentorOverloaded, eval_time: 15m, exp_alerts: [] }

  - name: a limit is reached now, and not before a restart
    interval: 1m
    input_series:
      - { series: 'stentor_limits_reached_total{job="stentor", instance="a"}', values: 0 0 5x18 }
      - { series: 'stentor_limits_reached_total{job="stentor", instance="b"}', values: 7 7 0x18 }
    alert_rule_test:
      - { alertname: StentorLimitReached, eval_time: 1m, exp_alerts: [] }
      - alertname: StentorLimitReached
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: warning, job: stentor, instance: a }
            exp_annotations: { summary: "a has dropped or skipped something because of a limit." }
      - { alertname: StentorLimitReached, eval_time: 15m, exp_alerts: [] }

  - name: a webhook falls behind, drops events, and recovers
    interval: 1m
    input_series:
      - { series: 'stentor_webhook_backlog_age_seconds{job="stentor", instance="a", webhook="w"}', values: 0+60x9 0x20 }
      - { series: 'stentor_webhook_backlog_age_seconds{job="stentor", instance="b", webhook="w"}', values: 0+50x9 0x20 }
      - { series: 'stentor_webhook_dropped_total{job="stentor", instance="a", webhook="w"}', values: 0x7 9x22 }
    alert_rule_test:
      - { alertname: StentorWebhookBehind, eval_time: 5m, exp_alerts: [] }
      - alertname: StentorWebhookBehind
        eval_time: 8m
        exp_alerts:
          - exp_labels: { severity: warning, job: stentor, webhook: w }
            exp_annotations: { summary: "Events have waited for the webhook w for more than 5 minutes." }
      - { alertname: StentorWebhookBehind, eval_time: 10m, exp_alerts: [] }
      - { alertname: StentorWebhookDropping, eval_time: 7m, exp_alerts: [] }
      - alertname: StentorWebhookDropping
        eval_time: 8m
        exp_alerts:
          - exp_labels: { severity: critical, job: stentor, webhook: w }
            exp_annotations: { summary: "The backlog of the webhook w is full, and events are dropped." }
      - { alertname: StentorWebhookDropping, eval_time: 20m, exp_alerts: [] }

  - name: files are refused now, and not before a restart
    interval: 1m
    input_series:
      - { series: 'stentor_uploads_refused_total{job="stentor", instance="a"}', values: 0 0 5x18 }
      - { series: 'stentor_uploads_refused_total{job="stentor", instance="b"}', values: 7 7 0x18 }
    alert_rule_test:
      - { alertname: StentorUploadsRefused, eval_time: 1m, exp_alerts: [] }
      - alertname: StentorUploadsRefused
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: warning, job: stentor, instance: a }
            exp_annotations: { summary: "a has refused files, because there is no space." }
      - { alertname: StentorUploadsRefused, eval_time: 15m, exp_alerts: [] }

  - name: failed uploads are reported for ten minutes
    interval: 1m
    input_series:
      - { series: 'stentor_uploads_failed_total{job="stentor", instance="a"}', values: 0 0 5x18 }
    alert_rule_test:
      - { alertname: StentorUploadsFailing, eval_time: 1m, exp_alerts: [] }
      - alertname: StentorUploadsFailing
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: warning, job: stentor, instance: a }
            exp_annotations: { summary: "The disk or the bucket of a has not taken files." }
      - { alertname: StentorUploadsFailing, eval_time: 15m, exp_alerts: [] }

  - name: a backup is overdue until one succeeds
    interval: 1m
    input_series:
      - { series: 'stentor_backup_overdue{job="stentor", instance="a"}', values: 0 1x14 0x5 }
      - { series: 'stentor_backup_overdue{job="stentor", instance="b"}', values: 0x20 }
    alert_rule_test:
      - { alertname: StentorBackupOverdue, eval_time: 10m, exp_alerts: [] }
      - alertname: StentorBackupOverdue
        eval_time: 11m
        exp_alerts:
          - exp_labels: { severity: critical, job: stentor, instance: a }
            exp_annotations: { summary: "The backup of a is overdue." }
      - { alertname: StentorBackupOverdue, eval_time: 17m, exp_alerts: [] }

  - name: parts report their own health
    interval: 1m
    input_series:
      - { series: 'stentor_health_alerts{job="stentor", instance="a", subject="push", urgent="true"}', values: 0 1x9 0x30 }
      - { series: 'stentor_health_alerts{job="stentor", instance="b", subject="push", urgent="true"}', values: 0x40 }
      - { series: 'stentor_health_alerts{job="stentor", instance="a", subject="script", urgent="false"}', values: 1x40 }
    alert_rule_test:
      - { alertname: StentorUrgentProblem, eval_time: 5m, exp_alerts: [] }
      - alertname: StentorUrgentProblem
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: critical, job: stentor, subject: push }
            exp_annotations: { summary: "Users of stentor are affected by a problem with: push." }
      - { alertname: StentorUrgentProblem, eval_time: 12m, exp_alerts: [] }
      - { alertname: StentorNeedsAttention, eval_time: 29m, exp_alerts: [] }
      - alertname: StentorNeedsAttention
        eval_time: 30m
        exp_alerts:
          - exp_labels: { severity: warning, job: stentor, subject: script }
            exp_annotations: { summary: "stentor needs attention for: script." }
