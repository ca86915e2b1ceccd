# Alerts on the supervisors' metrics; docs/runbooks lists them and quorate.test.yaml tests them.
# Each supervisor exports its own view, so the rules aggregate over supervisors with `max` or `min`.
# `runbook_url` is a path in the repository or release bundle. Prefix it with the URL at which you host the manual.
groups:
  - name: quorate
    rules:
      - alert: QuorateNotWritable
        expr: max by (cluster) (quorate_writable) != 1
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: "MariaDB cluster {{ $labels.cluster }} has no writable primary"
          description: "`quorate explain` shows what the failover waits for."
          runbook_url: docs/runbooks/blocked-failover.md
      - alert: QuorateDoorUnreachable
        expr: max by (cluster) (quorate_doors_unreachable) > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "Routers cannot reach a running node of MariaDB cluster {{ $labels.cluster }}"
          description: "If it is the primary, their clients cannot write. `quorate doctor` names the routers, the node and the error."
          runbook_url: docs/runbooks/agent-unreachable.md
      - alert: QuorateNoRouter
        expr: min by (cluster) (quorate_routers_silence_seconds) > 30
        labels: { severity: critical }
        annotations:
          summary: "No router of MariaDB cluster {{ $labels.cluster }} is connected to a supervisor"
          description: "The routers are down, or are partitioned and will not follow the next failover."
          runbook_url: docs/runbooks/no-router.md
      - alert: QuorateNoQuorum
        expr: max(quorate_quorum) == 0
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: "The supervisors have no quorum"
          description: "Writes continue, but MariaDB cannot fail over. Start the missing supervisors."
          runbook_url: docs/runbooks/two-of-three-supervisors-lost.md
      - alert: QuorateVoterMissing
        expr: max(quorate_voters_reachable) < max(quorate_voters)
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "A supervisor is unreachable"
          description: "Losing another one loses the quorum. `quorate status` names it."
          runbook_url: docs/runbooks/lost-supervisor-disk.md
      - alert: QuorateFrequentElections
        # `min`: a supervisor with a new disk jumps from 0 to the present term.
        expr: min(delta(quorate_raft_term[15m])) > 10
        labels: { severity: warning }
        annotations:
          summary: "The supervisors held more than 10 Raft elections in 15 minutes"
          description: "Failovers wait during elections. Check for CPU throttling and for disk or network stalls."
          runbook_url: docs/runbooks/frequent-elections.md
      - alert: QuorateAckSetSmall
        expr: max by (cluster) (quorate_ack_set) < max by (cluster) (quorate_replicas)
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "A replica of MariaDB cluster {{ $labels.cluster }} is outside the ack set"
          description: "The next failure may block writes. `quorate explain` shows what the replica waits for."
          runbook_url: docs/runbooks/ack-set-small.md
      - alert: QuorateNoSuccessor
        expr: max by (cluster) (quorate_successor) == 0 and max by (cluster) (quorate_ack_set) >= 2
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "No replica of MariaDB cluster {{ $labels.cluster }} could be promoted"
          description: "The usual causes are a pause or a firewall between the replicas. `quorate explain` shows the reason."
          runbook_url: docs/runbooks/no-successor.md
      - alert: QuorateNodeUnhealthy
        expr: max by (cluster, node) (quorate_node_healthy) == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "MariaDB node {{ $labels.node }} is unhealthy"
          description: "`quorate doctor` shows the cause, such as a full disk, a hung server or stopped replication."
          runbook_url: docs/runbooks/node-unhealthy.md
      - alert: QuorateNodeDiskFilling
        expr: max by (cluster, node) (1 - quorate_node_disk_free_bytes / quorate_node_disk_size_bytes) > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The data disk of MariaDB node {{ $labels.node }} is {{ $value | humanizePercentage }} full"
          description: "With a full disk the node can neither accept nor replicate writes."
          runbook_url: docs/runbooks/node-disk-filling.md
      - alert: QuorateSupervisorDiskFilling
        expr: 1 - quorate_supervisor_disk_free_bytes / quorate_supervisor_disk_size_bytes > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The Raft log disk of supervisor {{ $labels.instance }} is {{ $value | humanizePercentage }} full"
          description: "A supervisor that cannot write its log cannot vote."
          runbook_url: docs/runbooks/supervisor-disk-filling.md
      - alert: QuorateCertificateDue
        expr: |
          max by (holder) (
            (time() - quorate_certificate_start_timestamp_seconds)
              / (quorate_certificate_expiry_timestamp_seconds - quorate_certificate_start_timestamp_seconds)
          ) >= 2 / 3
          unless min by (holder) (quorate_certificate_expiry_timestamp_seconds) < time()
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The certificate of {{ $labels.holder }} is due for renewal"
          description: "Two thirds of its lifetime have passed. Run `quorate pki renew` and install the new files."
          runbook_url: docs/runbooks/certificate-expiry.md
      - alert: QuorateCertificateEnded
        expr: min by (holder) (quorate_certificate_expiry_timestamp_seconds) < time()
        labels: { severity: critical }
        annotations:
          summary: "The certificate of {{ $labels.holder }} has expired"
          description: "Quorate's components still accept it; browsers and Prometheus do not."
          runbook_url: docs/runbooks/certificate-expiry.md
      - alert: QuorateAuditStopsPlan
        expr: max by (cluster) (quorate_audit_violations) > 0
        labels: { severity: critical }
        annotations:
          summary: "The safety audit rejects the plan for MariaDB cluster {{ $labels.cluster }}"
          description: "Automatic action, including failover, has stopped. This is a bug: report it with the output of `quorate explain`."
          runbook_url: docs/runbooks/audit-violation.md
      - alert: QuorateRedisSlotsUnserved
        expr: min by (cluster) (quorate_redis_slots_served) < 16384
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "Redis cluster {{ $labels.cluster }} serves only {{ $value }} of 16384 slots"
          description: "Commands for the other slots fail. `quorate doctor` names the shard and the cause."
          runbook_url: docs/runbooks/redis-shard-lost.md
      - alert: QuorateRedisShardUnprotected
        expr: min by (cluster) (quorate_redis_shards_unprotected) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} masters of Redis cluster {{ $labels.cluster }} have no replica that could take over"
          description: "`quorate explain` names the masters and the cause."
          runbook_url: docs/runbooks/redis-shard-unprotected.md
      - alert: QuorateSeaweedfsCritical
        expr: max by (cluster) (quorate_seaweedfs_findings{severity="critical"}) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "SeaweedFS cluster {{ $labels.cluster }} is unavailable or has data at risk"
          description: "`quorate doctor` lists the critical findings."
          runbook_url: docs/runbooks/seaweedfs-critical.md
      - alert: QuorateSeaweedfsWarning
        expr: max by (cluster) (quorate_seaweedfs_findings{severity="warning"}) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "SeaweedFS cluster {{ $labels.cluster }} has been degraded for 30 minutes"
          description: "The next failure may stop writes or lose objects. `quorate doctor` lists the warnings."
          runbook_url: docs/runbooks/seaweedfs-warning.md
      - alert: QuorateSeaweedfsVolumesIncomplete
        expr: max by (cluster) (quorate_seaweedfs_volumes_incomplete) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} volumes of SeaweedFS cluster {{ $labels.cluster }} have too few or too many copies"
          description: "`quorate explain` shows which repairs run and what the others wait for."
          runbook_url: docs/runbooks/seaweedfs-volumes-incomplete.md
      - alert: QuorateBackupArchiveBehind
        expr: min by (cluster) (quorate_backup_archive_lag_seconds) > 60
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The binlog archive of MariaDB cluster {{ $labels.cluster }} is {{ $value | humanizeDuration }} behind"
          description: "Newer transactions cannot be restored. `quorate doctor` names the cause."
          runbook_url: docs/runbooks/backup-failing.md
      - alert: QuorateBackupUnhealthy
        expr: max(quorate_backup_healthy) == 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Backups are failing, stale or suspended"
          description: "`quorate status` shows the restorable windows and the findings."
          runbook_url: docs/runbooks/backup-failing.md
      - alert: QuorateBackupDrillFailed
        expr: max(quorate_backup_drill_passed) == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The last restore drill failed"
          description: "The backups may not be restorable. `quorate doctor` shows the error."
          runbook_url: docs/runbooks/backup-failing.md
