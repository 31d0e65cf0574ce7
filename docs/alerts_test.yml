# Tests of alerts.yml: `promtool test rules docs/alerts_test.yml`.
# Each test names all alerts that fire at one time. Prometheus scrapes once a minute by default.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: a healthy cluster is quiet
    interval: 1m
    input_series:
      - series: 'palisade_majority_held{job="a", instance="v1"}'
        values: "1x30"
      - series: 'palisade_majority_margin{job="a", instance="v1"}'
        values: "1x30"
      - series: 'palisade_last_admitted_age_seconds{job="a", instance="v1"}'
        values: "1x30"
      - series: 'palisade_node_gone{job="a", instance="v1", node="n3"}'
        values: "0x30"
      - series: 'palisade_node_disk_stalled{job="a", instance="v1", node="n3"}'
        values: "0x30"
      - series: 'palisade_partitions_under_replicated{job="a", instance="v1"}'
        values: "0x30"
      - series: 'palisade_partition_losses{job="a", instance="v1"}'
        values: "2x30"
      - series: 'palisade_clock_offset_seconds{job="a", instance="n1"}'
        values: "0.01x30"
      - series: 'palisade_clock_confirmed{job="a", instance="n1"}'
        values: "1x30"
      - series: 'palisade_certificate_valid_seconds{job="a", instance="v1"}'
        values: "3000000x30"
      - series: 'palisade_certificate_valid_seconds{job="a", instance="n1"}'
        values: "80000x30"
      - series: 'palisade_certificate_renewal_overdue{job="a", instance="n1"}'
        values: "0x30"
      - series: 'palisade_certificate_files_usable{job="a", instance="v1"}'
        values: "1x9 0 1x20"
      - series: 'palisade_voter_halted{job="a", instance="v1"}'
        values: "0x30"
      - series: 'palisade_appends_disk_full_total{job="a", instance="n1"}'
        values: "5x30"
      - series: 'palisade_build_info{job="a", instance="v1"}'
        values: "1x30"
      - series: 'up{job="a", instance="v1"}'
        values: "1x30"
    promql_expr_test:
      - expr: count by (alertname, job, cluster, node) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: []
  - name: any finding fires one alert with its own severity
    interval: 1m
    input_series:
      - series: 'palisade_findings{job="a", instance="v1", code="compaction_stopped", severity="warning"}'
        values: "1x30"
      - series: 'palisade_findings{job="a", instance="n1", code="compaction_stopped", severity="warning"}'
        values: "1x30"
    promql_expr_test:
      - expr: count by (code, severity) (ALERTS{alertstate="firing", alertname="PalisadeFinding"})
        eval_time: 10m
        exp_samples:
          - labels: '{code="compaction_stopped", severity="warning"}'
            value: 1
  - name: a healthy cluster does not hide the lost majority of another job
    interval: 1m
    input_series:
      - series: 'palisade_majority_held{job="a", instance="v1"}'
        values: "1x30"
      - series: 'palisade_last_admitted_age_seconds{job="a", instance="v1"}'
        values: "1x30"
      - series: 'palisade_majority_held{job="b", instance="v1"}'
        values: "0x30"
      - series: 'palisade_last_admitted_age_seconds{job="b", instance="v1"}'
        values: "0+60x30"
    promql_expr_test:
      - expr: count by (alertname, job, cluster, node) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - labels: '{alertname="PalisadeMajorityLost", job="b"}'
            value: 1
          - labels: '{alertname="PalisadeNothingAdmitted", job="b"}'
            value: 1
  - name: nor that of another cluster in the same job
    interval: 1m
    input_series:
      - series: 'palisade_majority_held{job="a", instance="v1", cluster="east"}'
        values: "1x30"
      - series: 'palisade_majority_held{job="a", instance="v4", cluster="west"}'
        values: "0x30"
    promql_expr_test:
      - expr: count by (alertname, job, cluster, node) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - labels: '{alertname="PalisadeMajorityLost", job="a", cluster="west"}'
            value: 1
  - name: a voter that is cut off does not hide that the margin is gone
    interval: 1m
    input_series:
      - series: 'palisade_majority_held{job="a", instance="v1"}'
        values: "1x30"
      - series: 'palisade_majority_margin{job="a", instance="v1"}'
        values: "0x30"
      - series: 'palisade_majority_held{job="a", instance="v3"}'
        values: "0x30"
      - series: 'palisade_majority_margin{job="a", instance="v3"}'
        values: "-1x30"
      - series: 'palisade_voter_live{job="a", instance="v1", voter="v3"}'
        values: "0x30"
    promql_expr_test:
      - expr: count by (alertname, job, cluster, node) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - labels: '{alertname="PalisadeNoMargin", job="a"}'
            value: 1
          - labels: '{alertname="PalisadeVoterAway", job="a"}'
            value: 1
  - name: a voter has diverged
    interval: 1m
    input_series:
      - series: 'palisade_majority_held{job="a", instance="v1"}'
        values: "1x30"
      - series: 'palisade_voter_halted{job="a", instance="v3"}'
        values: "1x30"
      - series: 'palisade_voters_differing{job="a", instance="v1"}'
        values: "1x30"
    promql_expr_test:
      - expr: count by (alertname, job, cluster, node) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - labels: '{alertname="PalisadeVoterHalted", job="a"}'
            value: 1
          - labels: '{alertname="PalisadeVotersDiffer", job="a"}'
            value: 1
  - name: a node is gone, and later its partitions count as under-replicated
    interval: 1m
    input_series:
      - series: 'palisade_majority_held{job="a", instance="v1"}'
        values: "1x30"
      - series: 'palisade_node_gone{job="a", instance="v1", node="n3"}'
        values: "1x30"
      - series: 'palisade_partitions_under_replicated{job="a", instance="v1"}'
        values: "12x30"
    promql_expr_test:
      - expr: count by (alertname, job, cluster, node) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - labels: '{alertname="PalisadeNodeGone", job="a", node="n3"}'
            value: 1
      - expr: count by (alertname, job, cluster, node) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - labels: '{alertname="PalisadeNodeGone", job="a", node="n3"}'
            value: 1
          - labels: '{alertname="PalisadePartitionsUnderReplicated", job="a"}'
            value: 1
  - name: one replica lags for long, another for a moment
    interval: 1m
    input_series:
      - series: 'palisade_majority_held{job="a", instance="v1"}'
        values: "1x30"
      - series: 'palisade_replica_lag_seconds{job="a", instance="n1", node="n3"}'
        values: "0+60x30"
      - series: 'palisade_replica_lag_seconds{job="a", instance="n1", node="n2"}'
        values: "3x30"
    promql_expr_test:
      - expr: count by (alertname, job, cluster, node) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - labels: '{alertname="PalisadeReplicaLags", job="a", node="n3"}'
            value: 1
  - name: a disk is stalled
    interval: 1m
    input_series:
      - series: 'palisade_majority_held{job="a", instance="v1"}'
        values: "1x30"
      - series: 'palisade_node_disk_stalled{job="a", instance="v1", node="n3"}'
        values: "1x30"
    promql_expr_test:
      - expr: count by (alertname, job, cluster, node) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - labels: '{alertname="PalisadeDiskStalled", job="a", node="n3"}'
            value: 1
  - name: a clock is behind, and another is not confirmed
    interval: 1m
    input_series:
      - series: 'palisade_majority_held{job="a", instance="v1"}'
        values: "1x30"
      - series: 'palisade_clock_offset_seconds{job="a", instance="n1"}'
        values: "-18000x30"
      - series: 'palisade_clock_confirmed{job="a", instance="n2"}'
        values: "0x30"
    promql_expr_test:
      - expr: count by (alertname, job, cluster, node) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - labels: '{alertname="PalisadeClockOff", job="a"}'
            value: 1
          - labels: '{alertname="PalisadeClockUnconfirmed", job="a"}'
            value: 1
  - name: an accepted loss fires for an hour
    interval: 1m
    input_series:
      - series: 'palisade_majority_held{job="a", instance="v1"}'
        values: "1x90"
      - series: 'palisade_partition_losses{job="a", instance="v1"}'
        values: "0x5 1x85"
    promql_expr_test:
      - expr: count by (alertname, job, cluster, node) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - labels: '{alertname="PalisadeLossAccepted", job="a"}'
            value: 1
      - expr: count by (alertname, job, cluster, node) (ALERTS{alertstate="firing"})
        eval_time: 80m
        exp_samples: []
  - name: refused appends are seen at one scrape a minute
    interval: 1m
    input_series:
      - series: 'palisade_majority_held{job="a", instance="v1"}'
        values: "1x30"
      - series: 'palisade_appends_disk_full_total{job="a", instance="n1"}'
        values: "0+5x30"
    promql_expr_test:
      - expr: count by (alertname, job, cluster, node) (ALERTS{alertstate="firing"})
        eval_time: 10m30s
        exp_samples:
          - labels: '{alertname="PalisadeAppendsRefusedForRoom", job="a"}'
            value: 1
  - name: partitions are not served
    interval: 1m
    input_series:
      - series: 'palisade_majority_held{job="a", instance="v1"}'
        values: "1x30"
      - series: 'palisade_partitions_without_owner{job="a", instance="v1", policy="self-elect"}'
        values: "1x30"
      - series: 'palisade_partitions_cut_off{job="a", instance="n1"}'
        values: "1x30"
    promql_expr_test:
      - expr: count by (alertname, job, cluster, node) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - labels: '{alertname="PalisadePartitionsWithoutOwner", job="a"}'
            value: 1
          - labels: '{alertname="PalisadePartitionsWithoutQuorum", job="a"}'
            value: 1
  - name: a whole cluster falls silent beside a healthy one
    interval: 1m
    input_series:
      - series: 'palisade_majority_held{job="a", instance="v1"}'
        values: "1x30"
      - series: 'palisade_majority_held{job="b", instance="v1"}'
        values: "1x3 stale"
      - series: 'palisade_build_info{job="b", instance="v1"}'
        values: "1x3 stale"
      - series: 'up{job="b", instance="v1"}'
        values: "1x3 0x26"
      - series: 'up{job="other", instance="x"}'
        values: "0x30"
    promql_expr_test:
      - expr: count by (alertname, job, cluster, node) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - labels: '{alertname="PalisadeMetricsAbsent", job="b"}'
            value: 1
          - labels: '{alertname="PalisadeProcessDown", job="b"}'
            value: 1
  - name: nothing was ever scraped
    interval: 1m
    input_series:
      - series: 'up{job="other", instance="x"}'
        values: "1x30"
    promql_expr_test:
      - expr: count by (alertname, job, cluster, node) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - labels: '{alertname="PalisadeMetricsAbsent"}'
            value: 1
  - name: a node keeps dropped records aside
    interval: 1m
    input_series:
      - series: 'palisade_majority_held{job="a", instance="v1"}'
        values: "1x30"
      - series: 'palisade_kept_record_files{job="a", instance="n1"}'
        values: "1x30"
    promql_expr_test:
      - expr: count by (alertname, job, cluster, node) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - labels: '{alertname="PalisadeRecordsKeptAside", job="a"}'
            value: 1
  - name: a node is unreachable, so one more failure stops a stream
    interval: 1m
    input_series:
      - series: 'palisade_majority_held{job="a", instance="v1"}'
        values: "1x30"
      - series: 'palisade_node_unreachable{job="a", instance="v1", node="n1"}'
        values: "1x30"
      - series: 'palisade_streams_at_risk{job="a", instance="v1", failure="host"}'
        values: "1x30"
    promql_expr_test:
      - expr: count by (alertname, job, cluster, node) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - labels: '{alertname="PalisadeNodeUnreachable", job="a", node="n1"}'
            value: 1
          - labels: '{alertname="PalisadeStreamsAtRisk", job="a"}'
            value: 1
  - name: two certificates expire, and the files of a third are unusable
    interval: 1m
    input_series:
      - series: 'palisade_majority_held{job="a", instance="v1"}'
        values: "1x30"
      - series: 'palisade_certificate_valid_seconds{job="a", instance="v1"}'
        values: "2000000x30"
      - series: 'palisade_certificate_valid_seconds{job="a", instance="v2"}'
        values: "0x30"
      - series: 'palisade_certificate_files_usable{job="a", instance="n1"}'
        values: "0x30"
    promql_expr_test:
      - expr: count by (alertname, job, cluster, node) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - labels: '{alertname="PalisadeCertificateExpires", job="a"}'
            value: 2
          - labels: '{alertname="PalisadeCertificateExpiresSoon", job="a"}'
            value: 1
          - labels: '{alertname="PalisadeCertificateFilesUnusable", job="a"}'
            value: 1
  - name: only the cluster whose newest backup is old has an alert
    interval: 1m
    input_series:
      - series: 'palisade_backup_age_seconds{job="a", instance="v1"}'
        values: "100000+60x30"
      - series: 'palisade_backup_age_seconds{job="b", instance="v1"}'
        values: "100000+60x30"
      - series: 'palisade_backup_age_seconds{job="b", instance="v2"}'
        values: "600+60x30"
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertstate="firing", alertname="PalisadeBackupOld"})
        eval_time: 10m
        exp_samples:
          - labels: '{job="a"}'
            value: 1
