# promtool test rules manifests/monitoring/quorate.test.yaml
rule_files: [quorate.rules.yaml]
evaluation_interval: 15s
tests:
  - name: a healthy deployment raises no alert, even with one supervisor partitioned
    interval: 15s
    input_series:
      - { series: 'quorate_writable{instance="s1"}', values: "1x20" }
      - { series: 'quorate_writable{instance="s3"}', values: "NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN" }
      - { series: 'quorate_quorum{instance="s1"}', values: "1x20" }
      - { series: 'quorate_quorum{instance="s3"}', values: "0x20" }
      - { series: 'quorate_voters{instance="s1"}', values: "3x20" }
      - { series: 'quorate_voters_reachable{instance="s1"}', values: "3x20" }
      - { series: 'quorate_ack_set{instance="s1"}', values: "2x20" }
      - { series: 'quorate_replicas{instance="s1"}', values: "2x20" }
      - { series: 'quorate_node_healthy{instance="s1",node="m1"}', values: "1x20" }
      - { series: 'quorate_audit_violations{instance="s1"}', values: "0x20" }
      - { series: 'quorate_node_disk_size_bytes{instance="s1",node="m1"}', values: "100e9x20" }
      - { series: 'quorate_node_disk_free_bytes{instance="s1",node="m1"}', values: "21e9x20" }
      - { series: 'quorate_supervisor_disk_size_bytes{instance="s1"}', values: "10e9x20" }
      - { series: 'quorate_supervisor_disk_free_bytes{instance="s1"}', values: "9e9x20" }
      - { series: 'quorate_redis_slots_served{instance="s1",cluster="cache"}', values: "16384x20" }
      - { series: 'quorate_redis_shards_unprotected{instance="s1",cluster="cache"}', values: "0x20" }
    alert_rule_test:
      - { eval_time: 5m, alertname: QuorateRedisShardUnprotected }
      - { eval_time: 5m, alertname: QuorateRedisSlotsUnserved }
      - { eval_time: 5m, alertname: QuorateNotWritable }
      - { eval_time: 5m, alertname: QuorateNoQuorum }
      - { eval_time: 5m, alertname: QuorateVoterMissing }
      - { eval_time: 5m, alertname: QuorateAckSetSmall }
      - { eval_time: 5m, alertname: QuorateNodeUnhealthy }
      - { eval_time: 5m, alertname: QuorateNodeDiskFilling }
      - { eval_time: 5m, alertname: QuorateSupervisorDiskFilling }
      - { eval_time: 5m, alertname: QuorateAuditStopsPlan }
  - name: a short failover raises no alert, an outage does
    interval: 15s
    input_series:
      - { series: quorate_writable, values: "1 0 1 1 0x3 NaN NaN NaN NaN NaN NaN NaN" }
    promql_expr_test:
      - expr: count(ALERTS{alertname="QuorateNotWritable",alertstate="firing"})
        eval_time: 45s
      - expr: count(ALERTS{alertname="QuorateNotWritable",alertstate="firing"})
        eval_time: 2m
        exp_samples: [{ labels: "{}", value: 1 }]
  - name: a certificate is due after two thirds of its lifetime and then expires, unless it was replaced or removed
    interval: 1m
    input_series:
      - { series: 'quorate_certificate_start_timestamp_seconds{instance="s1",holder="m1.agent.quorate"}', values: "0x600" }
      - { series: 'quorate_certificate_expiry_timestamp_seconds{instance="s1",holder="m1.agent.quorate"}', values: "32400x600" }
      - { series: 'quorate_certificate_start_timestamp_seconds{instance="s2",holder="m1.agent.quorate"}', values: "0x600" }
      - { series: 'quorate_certificate_expiry_timestamp_seconds{instance="s2",holder="m1.agent.quorate"}', values: "32400x600" }
      - { series: 'quorate_certificate_start_timestamp_seconds{instance="s1",holder="routers"}', values: "0x300 18000x300" }
      - { series: 'quorate_certificate_expiry_timestamp_seconds{instance="s1",holder="routers"}', values: "32400x300 50400x300" }
      - { series: 'quorate_certificate_start_timestamp_seconds{instance="s1",holder="m9.agent.quorate"}', values: "NaN" }
      - { series: 'quorate_certificate_expiry_timestamp_seconds{instance="s1",holder="m9.agent.quorate"}', values: "NaN" }
    promql_expr_test:
      - expr: count by (alertname, holder) (ALERTS{alertstate="firing"})
        eval_time: 350m
      - expr: count by (alertname, holder) (ALERTS{alertstate="firing"})
        eval_time: 450m
        exp_samples:
          - { labels: '{alertname="QuorateCertificateDue",holder="m1.agent.quorate"}', value: 1 }
      - expr: count by (alertname, holder) (ALERTS{alertstate="firing"})
        eval_time: 550m
        exp_samples:
          - { labels: '{alertname="QuorateCertificateEnded",holder="m1.agent.quorate"}', value: 1 }
  - name: missing supervisors, replicas and slots raise alerts
    interval: 15s
    input_series:
      - { series: quorate_quorum, values: "0x20" }
      - { series: quorate_voters, values: "3x20" }
      - { series: quorate_voters_reachable, values: "1x20" }
      - { series: quorate_ack_set, values: "1x20" }
      - { series: quorate_replicas, values: "2x20" }
      - { series: 'quorate_node_healthy{node="m3"}', values: "0x20" }
      - { series: quorate_audit_violations, values: "1x20" }
      - { series: 'quorate_redis_slots_served{cluster="cache"}', values: "10923x20" }
      - { series: 'quorate_redis_shards_unprotected{cluster="cache"}', values: "1x20" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - { labels: '{alertname="QuorateNoQuorum"}', value: 1 }
          - { labels: '{alertname="QuorateVoterMissing"}', value: 1 }
          - { labels: '{alertname="QuorateAckSetSmall"}', value: 1 }
          - { labels: '{alertname="QuorateNodeUnhealthy"}', value: 1 }
          - { labels: '{alertname="QuorateAuditStopsPlan"}', value: 1 }
          - { labels: '{alertname="QuorateRedisSlotsUnserved"}', value: 1 }
          - { labels: '{alertname="QuorateRedisShardUnprotected"}', value: 1 }
  - name: a filling disk raises an alert, even if one supervisor cannot reach the node
    interval: 1m
    input_series:
      - { series: 'quorate_node_disk_size_bytes{instance="s1",node="m1"}', values: "100e9x20" }
      - { series: 'quorate_node_disk_free_bytes{instance="s1",node="m1"}', values: "25e9-1e9x20" }
      - { series: 'quorate_node_disk_size_bytes{instance="s2",node="m1"}', values: "100e9x20" }
      - { series: 'quorate_node_disk_free_bytes{instance="s2",node="m1"}', values: "_x20" }
      - { series: 'quorate_supervisor_disk_size_bytes{instance="s1"}', values: "10e9x20" }
      - { series: 'quorate_supervisor_disk_free_bytes{instance="s1"}', values: "1e9x20" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples: [{ labels: '{alertname="QuorateSupervisorDiskFilling"}', value: 1 }]
      - expr: count by (alertname, node) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - { labels: '{alertname="QuorateNodeDiskFilling",node="m1"}', value: 1 }
          - { labels: '{alertname="QuorateSupervisorDiskFilling"}', value: 1 }
  - name: a quick volume repair raises no alert, a stalled one does
    interval: 1m
    input_series:
      - { series: 'quorate_seaweedfs_volumes_incomplete{cluster="store"}', values: "0 5 5 0 7x20" }
    promql_expr_test:
      - expr: count(ALERTS{alertname="QuorateSeaweedfsVolumesIncomplete",alertstate="firing"})
        eval_time: 10m
      - expr: count(ALERTS{alertname="QuorateSeaweedfsVolumesIncomplete",alertstate="firing"})
        eval_time: 15m
        exp_samples: [{ value: 1 }]
  - name: SeaweedFS findings raise alerts unless a repair clears them
    interval: 1m
    input_series:
      - { series: 'quorate_seaweedfs_findings{cluster="store",severity="critical"}', values: "0 1 1 0 1x40" }
      - { series: 'quorate_seaweedfs_findings{cluster="store",severity="warning"}', values: "0 1x45" }
    promql_expr_test:
      - expr: count(ALERTS{alertstate="firing",cluster="store"})
        eval_time: 8m
      - expr: count(ALERTS{alertname="QuorateSeaweedfsCritical",alertstate="firing"})
        eval_time: 10m
        exp_samples: [{ value: 1 }]
      - expr: count(ALERTS{alertname="QuorateSeaweedfsWarning",alertstate="firing"})
        eval_time: 35m
        exp_samples: [{ value: 1 }]
  - name: a writable primary that routers cannot reach raises an alert
    interval: 15s
    input_series:
      - { series: 'quorate_writable{cluster="doors"}', values: "1x8" }
      - { series: 'quorate_doors_unreachable{cluster="doors"}', values: "0 1x7" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1m
        exp_samples: [{ labels: '{alertname="QuorateDoorUnreachable"}', value: 1 }]
  - name: routers raise an alert only when no supervisor receives their reports
    interval: 15s
    input_series:
      - { series: 'quorate_routers_silence_seconds{cluster="cut",instance="s1"}', values: "0+15x8" }
      - { series: 'quorate_routers_silence_seconds{cluster="heard",instance="s1"}', values: "0+15x8" }
      - { series: 'quorate_routers_silence_seconds{cluster="heard",instance="s2"}', values: "0x8" }
    promql_expr_test:
      - expr: count by (alertname, cluster) (ALERTS{alertstate="firing"})
        eval_time: 1m
        exp_samples: [{ labels: '{alertname="QuorateNoRouter",cluster="cut"}', value: 1 }]
  - name: a missing successor raises an alert unless the small ack set already does
    interval: 1m
    input_series:
      - { series: 'quorate_successor{cluster="three"}', values: "1 0x10" }
      - { series: 'quorate_ack_set{cluster="three"}', values: "2x11" }
      - { series: 'quorate_successor{cluster="two"}', values: "0x11" }
      - { series: 'quorate_ack_set{cluster="two"}', values: "1x11" }
    promql_expr_test:
      - expr: count by (alertname, cluster) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples: [{ labels: '{alertname="QuorateNoSuccessor",cluster="three"}', value: 1 }]
  - name: a rolling restart with a new disk does not count as frequent elections
    interval: 1m
    input_series:
      - { series: 'quorate_raft_term{instance="s1"}', values: "50x5 53x14 53+2x15" }
      - { series: 'quorate_raft_term{instance="s2"}', values: "0x5 53x14 53+2x15" }
    promql_expr_test:
      - expr: count(ALERTS{alertname="QuorateFrequentElections"})
        eval_time: 15m
        exp_samples: []
      - expr: count(ALERTS{alertname="QuorateFrequentElections"})
        eval_time: 35m
        exp_samples: [{ labels: "{}", value: 1 }]
  - name: backup alerts need a fault that every supervisor sees
    interval: 1m
    input_series:
      - { series: 'quorate_backup_healthy{instance="s1"}', values: "1x20 0x20" }
      - { series: 'quorate_backup_healthy{instance="s3"}', values: "0x41" }
      - { series: 'quorate_backup_archive_lag_seconds{instance="s1",cluster="main"}', values: "4x20 64+60x20" }
      - { series: 'quorate_backup_archive_lag_seconds{instance="s3",cluster="main"}', values: "4+60x41" }
      - { series: 'quorate_backup_drill_passed{instance="s1"}', values: "NaN NaN NaN NaN NaN NaN NaN NaN 1x12 0x20" }
    promql_expr_test:
      - { expr: count(ALERTS), eval_time: 7m, exp_samples: [] }
      - { expr: count(ALERTS), eval_time: 20m, exp_samples: [] }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - { labels: '{alertname="QuorateBackupArchiveBehind"}', value: 1 }
          - { labels: '{alertname="QuorateBackupUnhealthy"}', value: 1 }
          - { labels: '{alertname="QuorateBackupDrillFailed"}', value: 1 }
  - name: an alert of each engine names its cluster and links its runbook
    interval: 1m
    input_series:
      - { series: 'quorate_writable{cluster="main"}', values: "0x15" }
      - { series: 'quorate_redis_slots_served{cluster="cache"}', values: "10923x15" }
      - { series: 'quorate_seaweedfs_volumes_incomplete{cluster="store"}', values: "7x15" }
    alert_rule_test:
      - eval_time: 12m
        alertname: QuorateNotWritable
        exp_alerts:
          - exp_labels: { cluster: main, severity: critical }
            exp_annotations:
              summary: "MariaDB cluster main has no writable primary"
              description: "`quorate explain` shows what the failover waits for."
              runbook_url: docs/runbooks/blocked-failover.md
      - eval_time: 12m
        alertname: QuorateRedisSlotsUnserved
        exp_alerts:
          - exp_labels: { cluster: cache, severity: critical }
            exp_annotations:
              summary: "Redis cluster cache serves only 10923 of 16384 slots"
              description: "Commands for the other slots fail. `quorate doctor` names the shard and the cause."
              runbook_url: docs/runbooks/redis-shard-lost.md
      - eval_time: 12m
        alertname: QuorateSeaweedfsVolumesIncomplete
        exp_alerts:
          - exp_labels: { cluster: store, severity: warning }
            exp_annotations:
              summary: "7 volumes of SeaweedFS cluster store have too few or too many copies"
              description: "`quorate explain` shows which repairs run and what the others wait for."
              runbook_url: docs/runbooks/seaweedfs-volumes-incomplete.md
