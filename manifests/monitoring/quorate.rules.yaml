# Alerts on the supervisors' metrics. Each has its row in docs/operations.md; quorate.test.yaml shows when it fires.
# Supervisors each see for themselves: `max` and `min` over them keep one that is cut off from hiding what the others see.
groups:
  - name: quorate
    rules:
      - alert: QuorateNotWritable
        expr: max by (cluster) (quorate_writable) != 1
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: "No supervisor sees a primary of cluster {{ $labels.cluster }} that takes writes"
          description: "`quorate status` says who is missing; docs/runbooks/blocked-failover.md."
      - alert: QuorateDoorUnreachable
        expr: max by (cluster) (quorate_doors_unreachable) > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "Routers cannot use a node of cluster {{ $labels.cluster }} that runs; if it is the primary, their clients cannot write"
          description: "`quorate doctor` names the routers, the node and the error."
      - alert: QuorateNoRouter
        expr: min by (cluster) (quorate_routers_silence_seconds) > 30
        labels: { severity: critical }
        annotations:
          summary: "No router of cluster {{ $labels.cluster }} is heard; they are down, or will not follow the next failover"
          description: "Start them, or mend the network between them and the supervisors."
      - alert: QuorateNoQuorum
        expr: max(quorate_quorum) == 0
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: Too few supervisors are there; no failover is possible
          description: "Writes go on. Start the missing supervisors; docs/runbooks/two-of-three-supervisors-lost.md."
      - alert: QuorateVoterMissing
        expr: max(quorate_voters_reachable) < max(quorate_voters)
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: A supervisor is missing
          description: "With the next one that is lost, no failover is possible. `quorate status` names it."
      - alert: QuorateFrequentElections
        # `min`: a supervisor with a new disk jumps from 0 to the present term.
        expr: min(delta(quorate_raft_term[15m])) > 10
        labels: { severity: warning }
        annotations:
          summary: The supervisors keep electing new leaders; failovers wait meanwhile
          description: "They are short of CPU, or their disks or network stall. Give them a guaranteed share, or set `raft_profile: tolerant`."
      - alert: QuorateAckSetSmall
        expr: max by (cluster) (quorate_ack_set) < max by (cluster) (quorate_replicas)
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "A replica of cluster {{ $labels.cluster }} does not acknowledge writes"
          description: "The next failure may block writes. `quorate explain` says what the replica waits for."
      - alert: QuorateNoSuccessor
        expr: max by (cluster) (quorate_successor) == 0 and max by (cluster) (quorate_ack_set) >= 2
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Nobody would take over in cluster {{ $labels.cluster }}, although its replicas acknowledge"
          description: "`quorate status` says why: a pause, or a firewall between the replicas."
      - alert: QuorateNodeUnhealthy
        expr: max by (cluster, node) (quorate_node_healthy) == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.node }} does not do what it shall"
          description: "`quorate doctor` says why and what to do: a full disk, a server that hangs, stopped replication."
      - alert: QuorateNodeDiskFilling
        expr: max by (cluster, node) (1 - quorate_node_disk_free_bytes / quorate_node_disk_size_bytes) > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The disk with data and binlogs of {{ $labels.node }} is {{ $value | humanizePercentage }} full"
          description: "Once it is full, the node neither takes writes nor receives them. `quorate doctor` says where to make room."
      - alert: QuorateSupervisorDiskFilling
        expr: 1 - quorate_supervisor_disk_free_bytes / quorate_supervisor_disk_size_bytes > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The disk with the log of supervisor {{ $labels.instance }} is {{ $value | humanizePercentage }} full"
          description: "A supervisor that cannot write its log has no vote."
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
          summary: "Two thirds of the life of the certificate of {{ $labels.holder }} are over"
          description: "`quorate pki renew`, and replace its files; docs/runbooks/certificate-expiry.md."
      - alert: QuorateCertificateEnded
        expr: min by (holder) (quorate_certificate_expiry_timestamp_seconds) < time()
        labels: { severity: critical }
        annotations:
          summary: "The certificate of {{ $labels.holder }} has ended"
          description: "Its peers still accept it, browsers and other programs do not; docs/runbooks/certificate-expiry.md."
      - alert: QuorateAuditStopsPlan
        expr: max by (cluster) (quorate_audit_violations) > 0
        labels: { severity: critical }
        annotations:
          summary: "The audit stops the planner of cluster {{ $labels.cluster }}; nothing is done automatically there"
          description: "A defect: report it with the output of `quorate explain`."
      - alert: QuorateRedisSlotsUnserved
        expr: min by (cluster) (quorate_redis_slots_served) < 16384
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "Redis Cluster {{ $labels.cluster }} serves only {{ $value }} of 16384 slots"
          description: "`quorate status` says what is missing and what a person has to do; docs/redis.md."
      - alert: QuorateRedisShardUnprotected
        expr: min by (cluster) (quorate_redis_shards_unprotected) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} masters of Redis Cluster {{ $labels.cluster }} have no replica that could take over"
          description: "`quorate explain` names them, and says what is missing; docs/redis.md."
      - alert: QuorateSeaweedfsCritical
        expr: max by (cluster) (quorate_seaweedfs_findings{severity="critical"}) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "SeaweedFS {{ $labels.cluster }} cannot be read or written, or has objects with a single copy"
          description: "`quorate doctor` says which, and what a person has to do; docs/seaweedfs.md."
      - alert: QuorateSeaweedfsWarning
        expr: max by (cluster) (quorate_seaweedfs_findings{severity="warning"}) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "SeaweedFS {{ $labels.cluster }} has had a fault for half an hour, or would not outlive the next one"
          description: "`quorate doctor` says which, and what a person has to do; docs/seaweedfs.md."
      - alert: QuorateSeaweedfsVolumesIncomplete
        expr: max by (cluster) (quorate_seaweedfs_volumes_incomplete) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} volumes of SeaweedFS {{ $labels.cluster }} lack copies or have too many"
          description: "`quorate status` says what is missing and what a person has to do; docs/seaweedfs.md."
