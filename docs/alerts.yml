# Prometheus alert rules. Every name is one that /metrics prints; a test compares them.
groups:
  - name: palisade-majority
    rules:
      - alert: PalisadeMajorityLost
        expr: max(palisade_majority_held) == 0
        for: 5s
        labels: { severity: critical }
        annotations:
          summary: Nothing structural can change, and the next failure may not be answered.
          action: Start the missing voters on their own directories. `palisade status` names them and lists what has stopped.
      - alert: PalisadeNoMargin
        expr: min(palisade_majority_margin) == 0 and max(palisade_majority_held) == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The metadata role works, and one more failed voter freezes the cluster.
          action: Bring the voter back that `palisade_voter_live` shows as 0, before any maintenance.
      # Raise the limit with `canary.interval`, if that is above 10 s.
      - alert: PalisadeNothingAdmitted
        expr: min(palisade_last_admitted_age_seconds) > 30
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: Not even the canary has been admitted for half a minute.
          action: Look at the voters' disks and logs; a majority that is live and admits nothing is stuck.
      - alert: PalisadeVoterAway
        expr: min by (voter) (palisade_voter_live) == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Voter {{ $labels.voter }} is not seen by at least one other process."
      - alert: PalisadeVoterDoubtsItself
        expr: max(palisade_voter_doubts_itself) == 1
        for: 10s
        labels: { severity: critical }
        annotations:
          summary: So many nodes fell silent at once that the leader suspects its own network and declares nobody gone.
  - name: palisade-data
    rules:
      - alert: PalisadePartitionsWithoutOwner
        expr: sum by (policy) (max by (policy) (palisade_partitions_without_owner)) > 0
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.policy }} streams have no owner that the voters know of."
      - alert: PalisadePartitionsWithoutQuorum
        expr: sum(palisade_partitions_cut_off) > 0 or sum(max by (policy) (palisade_partitions_without_quorum)) > 0
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} partitions have an owner and too few copies to acknowledge an append."
      - alert: PalisadeStreamsUnclaimed
        expr: max(palisade_streams_unclaimed) > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "Nodes have copies of {{ $value }} streams that the metadata does not know. Was it restored from an old snapshot? Nothing of them is deleted."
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
          summary: A device error has stopped partitions of this node. Appends to them fail until it was verified and restarted.
      - alert: PalisadeCopiesFailed
        expr: max(palisade_copies_failed) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} copies take no part in their partitions, which survive one failure less. `palisade status` names them."
      - alert: PalisadeRecordsDamaged
        expr: palisade_segments_damaged > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: Records on this node cannot be read, and no other replica has supplied them for five minutes.
      - alert: PalisadeAppendsRefusedForRoom
        expr: palisade_partitions_disk_full > 0 or rate(palisade_appends_disk_full_total[1m]) > 0
        labels: { severity: critical }
        annotations:
          summary: The disk of this node is full and appends are refused. Shorten retention, delete a stream, or add room.
      - alert: PalisadeDiskFillsUp
        expr: palisade_disk_free_bytes / (palisade_disk_size_bytes > 0) < 0.1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Less than a tenth of this node's disk is free.
      - alert: PalisadeWorkUnderStrain
        expr: max by (work) (palisade_work_under_strain) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The {{ $labels.work }} job uses over 80 % of something that cannot grow."
