# Prometheus alert rules. A test checks that /metrics prints every metric used here.
# Give each cluster its own job or a `cluster` label. No rule aggregates across them.
# `promtool test rules alerts_test.yml` tests the rules.
groups:
  - name: palisade-findings
    rules:
      # This covers all that `palisade doctor` finds. The metric gives the severity, which is
      # critical, warning or advice. The rules below it fire sooner, or say more.
      - alert: PalisadeFinding
        expr: max by (job, cluster, code, severity) (palisade_findings) > 0
        for: 2m
        annotations:
          summary: "`palisade doctor` reports {{ $labels.code }}, and says what to do."
  - name: palisade-majority
    rules:
      - alert: PalisadeMajorityLost
        expr: max by (job, cluster) (palisade_majority_held) == 0
        for: 5s
        labels: { severity: critical }
        annotations:
          summary: >-
            The majority is lost. No metadata can change, and a failed owner may not be replaced.
          action: >-
            Start the missing voters on their own directories. `palisade status` names them and
            lists what has stopped.
      # Takes the maximum, because a voter that is partitioned from the others reports -1.
      - alert: PalisadeNoMargin
        expr: max by (job, cluster) (palisade_majority_margin) == 0 and max by (job, cluster) (palisade_majority_held) == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: One more voter failure loses the majority.
          action: Before any maintenance, restart the voter that `palisade_voter_live` shows as 0.
      # Raise this threshold if `canary.interval` is above 10 s.
      - alert: PalisadeNothingAdmitted
        expr: min by (job, cluster) (palisade_last_admitted_age_seconds) > 30
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: No metadata change or no-op has been committed for 30 s.
          action: Check the voters' disks and logs. A live majority that commits nothing is stuck.
      - alert: PalisadeVoterAway
        expr: min by (job, cluster, voter) (palisade_voter_live) == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "At least one process cannot reach voter {{ $labels.voter }}."
      - alert: PalisadeVoterDoubtsItself
        expr: max by (job, cluster) (palisade_voter_doubts_itself) == 1
        for: 10s
        labels: { severity: critical }
        annotations:
          summary: >-
            So many nodes went silent at once that the leader suspects its own network and declares
            no node gone.
      - alert: PalisadeVoterHalted
        expr: palisade_voter_halted > 0
        labels: { severity: critical }
        annotations:
          summary: "This voter has stopped voting, because its metadata differs or was rolled back."
          action: "Replace it with `palisade voter replace`."
      - alert: PalisadeVotersDiffer
        expr: max by (job, cluster) (palisade_voters_differing) > 0
        labels: { severity: critical }
        annotations:
          summary: "Voters have different metadata at the same index. `palisade doctor` names them."
  - name: palisade-data
    rules:
      - alert: PalisadePartitionsWithoutOwner
        expr: max by (job, cluster, policy) (palisade_partitions_without_owner) > 0
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: >-
            {{ $value }} partitions of {{ $labels.policy }} streams have no owner that the voters
            know of.
      - alert: PalisadePartitionsWithoutQuorum
        expr: sum by (job, cluster) (palisade_partitions_cut_off) > 0 or sum by (job, cluster) (max by (job, cluster, policy) (palisade_partitions_without_quorum)) > 0
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: >-
            {{ $value }} partitions have an owner but too few replicas to acknowledge an append.
      - alert: PalisadeStreamsUnclaimed
        expr: max by (job, cluster) (palisade_streams_unclaimed) > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: >-
            Nodes have replicas of {{ $value }} streams that the metadata does not know, as after a
            restore from an old snapshot. Their data is kept.
      - alert: PalisadeLeaseLost
        expr: palisade_lease_usable == 0
        for: 10s
        labels: { severity: warning }
        annotations:
          summary: This node has no lease; its fail-closed partitions serve nothing.
      - alert: PalisadePartitionsStopped
        expr: palisade_partitions_stopped > 0
        labels: { severity: critical }
        annotations:
          summary: >-
            A device error, or a full disk on a copy-on-write file system, has stopped partitions of
            this node. Appends to them fail until you verify and restart the node.
      - alert: PalisadeCopiesFailed
        expr: max by (job, cluster) (palisade_copies_failed) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: >-
            {{ $value }} replicas are offline, so their partitions tolerate one failure fewer.
            `palisade status` names them.
      - alert: PalisadeRecordsDamaged
        expr: palisade_segments_damaged > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: >-
            Records on this node cannot be read, and no other replica has supplied them for five
            minutes.
      - alert: PalisadeAppendsRefusedForRoom
        expr: palisade_partitions_disk_full > 0 or rate(palisade_appends_disk_full_total[5m]) > 0
        labels: { severity: critical }
        annotations:
          summary: >-
            The disk of this node is full and appends are refused. Shorten retention, delete a
            stream, or add disk space.
      - alert: PalisadeDiskFillsUp
        expr: palisade_disk_free_bytes / (palisade_disk_size_bytes > 0) < 0.1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Less than a tenth of this node's disk is free.
      - alert: PalisadeWorkUnderStrain
        expr: max by (job, cluster, work) (palisade_work_under_strain) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The {{ $labels.work }} job uses over 80 % of its scarcest resource."
  - name: palisade-replicas
    rules:
      - alert: PalisadeNodeGone
        expr: max by (job, cluster, node) (palisade_node_gone) == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.node }} is gone."
          action: "Start it again, or move its replicas with `palisade node drain --replicas`."
      - alert: PalisadePartitionsUnderReplicated
        expr: max by (job, cluster) (palisade_partitions_under_replicated) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} partitions lack a replica. `palisade partition list` shows which."
      - alert: PalisadeStreamsAtRisk
        expr: max by (job, cluster) (palisade_streams_at_risk{failure="host"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "One more failure can stop {{ $value }} streams. `palisade status` names them."
      - alert: PalisadeNodeUnreachable
        expr: max by (job, cluster, node) (palisade_node_unreachable) == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.node }} runs, but other nodes cannot reach its data port."
      - alert: PalisadeReplicaLags
        expr: max by (job, cluster, node) (palisade_replica_lag_seconds) > 30
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Replicas on node {{ $labels.node }} are more than 30 s behind their owners."
      - alert: PalisadeDiskStalled
        expr: max by (job, cluster, node) (palisade_node_disk_stalled) == 1
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: "The disk of node {{ $labels.node }} is stalled. Do not stop any other node."
      # Fires for an hour after the count has risen.
      - alert: PalisadeLossAccepted
        expr: max by (job, cluster) (palisade_partition_losses) > min_over_time(max by (job, cluster) (palisade_partition_losses)[1h:1m])
        labels: { severity: critical }
        annotations:
          summary: >-
            An unclean election may have lost acknowledged records. `palisade partition list` shows
            the losses.
      - alert: PalisadeRecordsKeptAside
        expr: palisade_kept_record_files > 0
        labels: { severity: warning }
        annotations:
          summary: "This node has saved records that an unclean election dropped."
          action: "`palisade log kept DATA_DIR` lists them. Remove the files once they are saved."
  - name: palisade-backups
    rules:
      # This suits a daily backup. The metric appears with the first backup of all streams.
      - alert: PalisadeBackupOld
        expr: min by (job, cluster) (palisade_backup_age_seconds) > 26 * 3600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The last backup of all streams began more than 26 hours ago."
          action: "Run `palisade backup create`, and look at the streams that it leaves out."
  - name: palisade-processes
    rules:
      - alert: PalisadeClockOff
        expr: abs(palisade_clock_offset_seconds) > 2
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The clock of this machine is more than 2 s from the cluster time."
      - alert: PalisadeClockUnconfirmed
        expr: palisade_clock_confirmed == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "This node does not know the cluster time, and expires no records by age."
      - alert: PalisadeCertificateExpires
        expr: >-
          palisade_certificate_valid_seconds < 30 * 86400
          unless palisade_certificate_renewal_overdue == 0
        labels: { severity: warning }
        annotations:
          summary: "The certificate of this process, or its authority, expires within 30 days."
          action: "Renew it with `palisade cert issue --renew`. No restart is needed."
      - alert: PalisadeCertificateExpiresSoon
        expr: >-
          palisade_certificate_valid_seconds < 2 * 86400
          unless palisade_certificate_renewal_overdue == 0
        labels: { severity: critical }
        annotations:
          summary: "New connections to and from this process fail within two days, or already do."
      - alert: PalisadeCertificateFilesUnusable
        expr: palisade_certificate_files_usable == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "This process cannot load its TLS files, so it cannot restart. Its log says why."
      - alert: PalisadeProcessDown
        expr: up == 0 and on (job, instance) last_over_time(palisade_build_info[1d])
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "This process cannot be scraped, so none of its own alerts can fire."
      - alert: PalisadeMetricsAbsent
        expr: absent(palisade_majority_held) or (max by (job, cluster) (last_over_time(palisade_majority_held[1d])) unless max by (job, cluster) (palisade_majority_held))
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "No process of a cluster is scraped, so no other alert for it can fire."
