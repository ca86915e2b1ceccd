# Written by `quorate manifests`; change quorate.yaml and run it again.
apiVersion: v1
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/name: quorate-prometheus
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: monitoring
  name: quorate-prometheus
  namespace: quorate
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  labels:
    app.kubernetes.io/name: quorate-prometheus
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: monitoring
  name: quorate-prometheus-quorate
  namespace: ai-platform
rules:
- apiGroups:
  - ""
  resources:
  - pods
  verbs:
  - list
  - watch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  labels:
    app.kubernetes.io/name: quorate-prometheus
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: monitoring
  name: quorate-prometheus-quorate
  namespace: ai-platform
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: quorate-prometheus-quorate
subjects:
- kind: ServiceAccount
  name: quorate-prometheus
  namespace: quorate
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  labels:
    app.kubernetes.io/name: quorate-prometheus
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: monitoring
  name: quorate-prometheus-quorate
  namespace: quorate
rules:
- apiGroups:
  - ""
  resources:
  - pods
  verbs:
  - list
  - watch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  labels:
    app.kubernetes.io/name: quorate-prometheus
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: monitoring
  name: quorate-prometheus-quorate
  namespace: quorate
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: quorate-prometheus-quorate
subjects:
- kind: ServiceAccount
  name: quorate-prometheus
  namespace: quorate
---
apiVersion: v1
data:
  platform.rules.yaml: |
    # Alerts on scrape targets, Triton, the model registry, anomalies and disk forecasts; platform.test.yaml tests them.
    # They expect the job names and labels that docs/monitoring.md lists.
    groups:
      - name: quorate-platform
        rules:
          - alert: QuorateTargetDown
            expr: up{job=~"quorate-.+|triton"} == 0
            for: 2m
            labels: { severity: warning }
            annotations:
              summary: "Prometheus cannot scrape {{ $labels.job }} {{ $labels.instance }}"
              runbook_url: docs/runbooks/target-down.md
          - alert: QuorateUnmonitored
            expr: absent(up{job="quorate-supervisor"} == 1)
            for: 2m
            labels: { severity: critical }
            annotations:
              summary: "No supervisor is scraped, so the data tier's alerts cannot fire"
              runbook_url: docs/runbooks/target-down.md
          - alert: QuorateTritonPoolDown
            # Pending pods are no scrape targets, so the registry's view counts too.
            expr: |
              max by (pool) (up{job="triton"}) == 0
              or (max by (pool) (quorate_registry_pods_ready) == 0 and on (pool) quorate_registry_deployed_version > 0)
            for: 2m
            labels: { severity: critical }
            annotations:
              summary: "Triton pool {{ $labels.pool }} has no ready pod"
              runbook_url: docs/runbooks/inference-failing.md
          - alert: QuorateInferenceFailing
            expr: max by (pool, model) (quorate:signal{signal="inference_error_ratio"}) > 0.25
            for: 5m
            labels: { severity: critical }
            annotations:
              summary: "{{ $value | humanizePercentage }} of the requests for model {{ $labels.model }} fail"
              runbook_url: docs/runbooks/inference-failing.md
          - alert: QuorateInferenceErrorBudget
            # At 14.4 times the error rate of 99.99 %, an hour uses 2 % of a month's budget; at 6 times, six hours use 5 %.
            # The short windows end the alert soon after the errors.
            expr: |
              sum by (model) (rate(quorate_router_inference_errors_total[1h]))
                / sum by (model) (rate(quorate_router_inference_requests_total[1h])) > 14.4 * 0.0001
              and sum by (model) (rate(quorate_router_inference_errors_total[5m]))
                / sum by (model) (rate(quorate_router_inference_requests_total[5m])) > 14.4 * 0.0001
              or
              sum by (model) (rate(quorate_router_inference_errors_total[6h]))
                / sum by (model) (rate(quorate_router_inference_requests_total[6h])) > 6 * 0.0001
              and sum by (model) (rate(quorate_router_inference_errors_total[30m]))
                / sum by (model) (rate(quorate_router_inference_requests_total[30m])) > 6 * 0.0001
            labels: { severity: critical }
            annotations:
              summary: "{{ $value | humanizePercentage }} of the calls for model {{ $labels.model }} fail; the budget is 0.01 %"
              runbook_url: docs/runbooks/inference-failing.md
          - alert: QuorateRolloutFailed
            expr: max by (pool, model) (quorate_registry_rollout_failed) == 1
            labels: { severity: warning }
            annotations:
              summary: "The rollout of model {{ $labels.model }} in pool {{ $labels.pool }} was rolled back"
              runbook_url: docs/runbooks/rollout-failed.md
          - alert: QuorateRolloutStuck
            expr: max by (pool, model) (quorate_registry_rollout_in_progress) == 1
            for: 1h
            labels: { severity: warning }
            annotations:
              summary: "The rollout of model {{ $labels.model }} in pool {{ $labels.pool }} has run for an hour"
              runbook_url: docs/runbooks/rollout-failed.md
          - alert: QuorateRegistryUnavailable
            expr: max(quorate_registry_database_up) == 0
            for: 5m
            labels: { severity: warning }
            annotations:
              summary: "The model registry cannot reach its database"
              runbook_url: docs/runbooks/rollout-failed.md

      # Each signal has a margin: the smallest increase that matters, in the signal's unit.
      # `>= 0` drops NaN, one sample of which would void the baseline for a day.
      - name: quorate-anomalies
        interval: 1m
        rules:
          - record: quorate:signal
            labels: { kind: latency, signal: inference_seconds }
            expr: |
              sum by (pool, model) (rate(nv_inference_request_duration_us{model!~"_.*"}[5m])) / 1e6
              / (sum by (pool, model) (rate(nv_inference_request_success{model!~"_.*"}[5m])) > 0)
          - { record: "quorate:signal:margin", labels: { signal: inference_seconds }, expr: vector(0.005) }
          - record: quorate:signal
            labels: { kind: latency, signal: supervisor_api_seconds }
            expr: sum(rate(quorate_api_request_seconds_sum[5m])) / (sum(rate(quorate_api_request_seconds_count[5m])) > 0)
          - { record: "quorate:signal:margin", labels: { signal: supervisor_api_seconds }, expr: vector(0.25) }
          - record: quorate:signal
            labels: { kind: lag, signal: mariadb_lag_seconds }
            expr: max by (cluster) (quorate_node_lag_seconds) >= 0
          - { record: "quorate:signal:margin", labels: { signal: mariadb_lag_seconds }, expr: vector(1) }
          - record: quorate:signal
            labels: { kind: lag, signal: redis_lag_bytes }
            expr: max by (cluster) (quorate_redis_replica_lag_bytes) >= 0
          - { record: "quorate:signal:margin", labels: { signal: redis_lag_bytes }, expr: vector(1048576) }
          - record: quorate:signal
            labels: { kind: errors, signal: inference_error_ratio }
            expr: |
              sum by (pool, model) (rate(nv_inference_request_failure{model!~"_.*"}[5m])) / (
                sum by (pool, model) (rate(nv_inference_request_failure{model!~"_.*"}[5m]))
                + sum by (pool, model) (rate(nv_inference_request_success{model!~"_.*"}[5m])) > 0
              )
          - { record: "quorate:signal:margin", labels: { signal: inference_error_ratio }, expr: vector(0.01) }
          - record: quorate:signal
            labels: { kind: errors, signal: mysql_errors_per_second }
            expr: sum(rate(quorate_router_refused_total[5m])) + sum(rate(quorate_router_cut_connections_total[5m]))
          - { record: "quorate:signal:margin", labels: { signal: mysql_errors_per_second }, expr: vector(0.1) }
          - record: quorate:signal
            labels: { kind: errors, signal: redis_errors_per_second }
            expr: sum(rate(quorate_router_redis_uncertain_total[5m])) + sum(rate(quorate_router_redis_replicated_refused_total[5m]))
          - { record: "quorate:signal:margin", labels: { signal: redis_errors_per_second }, expr: vector(0.1) }
          - record: quorate:signal
            labels: { kind: errors, signal: s3_error_ratio }
            expr: sum(rate(quorate_router_s3_failed_total[5m])) / (sum(rate(quorate_router_s3_requests_total[5m])) > 0)
          - { record: "quorate:signal:margin", labels: { signal: s3_error_ratio }, expr: vector(0.01) }

          # The offset keeps the beginning of an anomaly out of its own baseline.
          - record: quorate:signal:baseline
            expr: avg_over_time(quorate:signal[1d] offset 1h) and count_over_time(quorate:signal[1d] offset 1h) >= 60
          - record: quorate:signal:threshold
            expr: |
              1.5 * quorate:signal:baseline + 3 * stddev_over_time(quorate:signal[1d] offset 1h)
              + on (signal) group_left quorate:signal:margin
          - alert: QuorateLatencyAnomaly
            expr: quorate:signal{kind="latency"} > quorate:signal:threshold
            for: 10m
            labels: { severity: warning }
            annotations:
              summary: "{{ $labels.signal }} of {{ or $labels.model $labels.cluster `the tier` }} is far above its baseline"
              runbook_url: docs/runbooks/anomaly.md
          - alert: QuorateLagAnomaly
            expr: quorate:signal{kind="lag"} > quorate:signal:threshold
            for: 10m
            labels: { severity: warning }
            annotations:
              summary: "{{ $labels.signal }} of {{ or $labels.model $labels.cluster `the tier` }} is far above its baseline"
              runbook_url: docs/runbooks/anomaly.md
          - alert: QuorateErrorRateAnomaly
            expr: quorate:signal{kind="errors"} > quorate:signal:threshold
            for: 10m
            labels: { severity: warning }
            annotations:
              summary: "{{ $labels.signal }} of {{ or $labels.model $labels.cluster `the tier` }} is far above its baseline"
              runbook_url: docs/runbooks/anomaly.md

      - name: quorate-forecasts
        interval: 1m
        rules:
          - record: quorate:disk_free:ratio
            expr: |
              min by (job, instance, dir) (
                quorate_agent_disk_free_bytes / quorate_agent_disk_size_bytes
                or quorate_supervisor_disk_free_bytes / quorate_supervisor_disk_size_bytes
              ) >= 0
          - record: quorate:disk_free:ratio_in_1d
            expr: predict_linear(quorate:disk_free:ratio[6h], 86400) and count_over_time(quorate:disk_free:ratio[6h]) >= 60
          - alert: QuorateDiskFullSoon
            expr: quorate:disk_free:ratio < 0.5 and quorate:disk_free:ratio_in_1d < 0
            for: 30m
            labels: { severity: warning }
            annotations:
              summary: "The disk of {{ $labels.instance }} will be full within a day"
              runbook_url: docs/runbooks/disk-full-soon.md
  prometheus.yaml: |
    global:
      scrape_interval: 15s
      evaluation_interval: 15s
    rule_files: ["*.rules.yaml"]
    alerting:
      alertmanagers:
        - kubernetes_sd_configs: &tier
            - role: pod
              namespaces: { names: ["quorate"] }
          relabel_configs:
            - action: keep
              source_labels: [__meta_kubernetes_pod_label_app_kubernetes_io_name, __meta_kubernetes_pod_container_port_name]
              regex: quorate-alertmanager;http
    scrape_configs:
      - job_name: quorate-supervisor
        kubernetes_sd_configs: *tier
        scheme: https
        tls_config: { ca_file: /etc/quorate/tls/ca.crt, server_name: supervisor.quorate }
        relabel_configs:
          - action: keep
            source_labels: [__meta_kubernetes_pod_label_app_kubernetes_io_name, __meta_kubernetes_pod_container_port_name]
            regex: supervisor;api
          - &running
            action: drop
            source_labels: [__meta_kubernetes_pod_phase]
            regex: Succeeded|Failed
          - &instance
            source_labels: [__meta_kubernetes_namespace, __meta_kubernetes_pod_name]
            separator: /
            target_label: instance
      - job_name: quorate-agent
        kubernetes_sd_configs: *tier
        relabel_configs:
          - action: keep
            source_labels:
              - __meta_kubernetes_pod_label_app_kubernetes_io_part_of
              - __meta_kubernetes_pod_label_quorate_io_pool
              - __meta_kubernetes_pod_container_port_name
            regex: quorate;;metrics
          - *running
          - *instance
      - job_name: quorate-router
        kubernetes_sd_configs: &all
          - role: pod
            namespaces: { names: ["ai-platform","quorate"] }
        relabel_configs:
          - action: keep
            source_labels: [__meta_kubernetes_pod_container_port_name]
            regex: quorate-admin
          - *running
          - *instance
      - job_name: quorate-registry
        kubernetes_sd_configs: *all
        relabel_configs:
          - action: keep
            source_labels: [__meta_kubernetes_pod_label_app_kubernetes_io_name, __meta_kubernetes_pod_container_port_name]
            regex: model-registry;registry
          - *running
          - *instance
      - job_name: triton
        kubernetes_sd_configs: *all
        relabel_configs:
          - action: keep
            source_labels: [__meta_kubernetes_pod_label_quorate_io_pool, __meta_kubernetes_pod_container_port_name]
            regex: .+;metrics
          - source_labels: [__meta_kubernetes_pod_label_quorate_io_pool]
            target_label: pool
          - *running
          - *instance
  quorate.rules.yaml: |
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
kind: ConfigMap
metadata:
  labels:
    app.kubernetes.io/name: quorate-prometheus
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: monitoring
  name: quorate-prometheus
  namespace: quorate
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/name: quorate-prometheus
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: monitoring
  name: quorate-prometheus
  namespace: quorate
spec:
  ports:
  - name: http
    port: 9090
  selector:
    app.kubernetes.io/name: quorate-prometheus
    app.kubernetes.io/part-of: quorate
  sessionAffinity: ClientIP
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/name: quorate-prometheus
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: monitoring
  name: quorate-prometheus
  namespace: quorate
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: quorate-prometheus
      app.kubernetes.io/part-of: quorate
  unhealthyPodEvictionPolicy: AlwaysAllow
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  labels:
    app.kubernetes.io/name: quorate-prometheus
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: monitoring
  name: quorate-prometheus
  namespace: quorate
spec:
  podManagementPolicy: Parallel
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: quorate-prometheus
      app.kubernetes.io/part-of: quorate
  serviceName: quorate-prometheus
  template:
    metadata:
      annotations:
        quorate.io/settings: fnv-daee5f0200e2c1dd
      labels:
        app.kubernetes.io/name: quorate-prometheus
        app.kubernetes.io/part-of: quorate
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: quorate-prometheus
                  app.kubernetes.io/part-of: quorate
              topologyKey: kubernetes.io/hostname
            weight: 100
      automountServiceAccountToken: true
      containers:
      - args:
        - --config.file=/etc/quorate/config/prometheus.yaml
        - --storage.tsdb.path=/data
        - --storage.tsdb.retention.time=15d
        - --storage.tsdb.retention.size=8192MB
        image: quay.io/prometheus/prometheus:v3.5.0
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /-/ready
            port: http
          periodSeconds: 20
          timeoutSeconds: 5
        name: quorate-prometheus
        ports:
        - containerPort: 9090
          name: http
        readinessProbe:
          failureThreshold: 3
          httpGet:
            path: /-/ready
            port: http
          periodSeconds: 10
          timeoutSeconds: 5
        resources:
          limits:
            memory: 1024Mi
          requests:
            cpu: 50m
            memory: 256Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 180
          httpGet:
            path: /-/ready
            port: http
          periodSeconds: 5
          timeoutSeconds: 5
        volumeMounts:
        - mountPath: /etc/quorate/config
          name: config
        - mountPath: /data
          name: data
        - mountPath: /etc/quorate/tls
          name: tls
      enableServiceLinks: false
      securityContext:
        fsGroup: 65534
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65534
        runAsNonRoot: true
        runAsUser: 65534
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: quorate-prometheus
      tolerations:
      - effect: NoSchedule
        key: nvidia.com/gpu
        operator: Exists
      volumes:
      - configMap:
          items:
          - key: prometheus.yaml
            path: prometheus.yaml
          - key: quorate.rules.yaml
            path: quorate.rules.yaml
          - key: platform.rules.yaml
            path: platform.rules.yaml
          name: quorate-prometheus
        name: config
      - name: tls
        secret:
          items:
          - key: ca.crt
            path: ca.crt
          secretName: quorate-supervisors
  volumeClaimTemplates:
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata:
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 10Gi
---
apiVersion: v1
data:
  alertmanager.yaml: |
    # Shows alerts in Alertmanager's UI. To send notifications, set platform.monitoring.alertmanager_secret.
    route:
      receiver: none
      group_by: [alertname, cluster, pool]
    receivers:
      - name: none
kind: ConfigMap
metadata:
  labels:
    app.kubernetes.io/name: quorate-alertmanager
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: monitoring
  name: quorate-alertmanager
  namespace: quorate
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/name: quorate-alertmanager
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: monitoring
  name: quorate-alertmanager
  namespace: quorate
spec:
  ports:
  - name: http
    port: 9093
  selector:
    app.kubernetes.io/name: quorate-alertmanager
    app.kubernetes.io/part-of: quorate
  sessionAffinity: ClientIP
---
apiVersion: apps/v1
kind: Deployment
metadata:
  labels:
    app.kubernetes.io/name: quorate-alertmanager
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: monitoring
  name: quorate-alertmanager
  namespace: quorate
spec:
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: quorate-alertmanager
      app.kubernetes.io/part-of: quorate
  template:
    metadata:
      annotations:
        quorate.io/settings: fnv-62bc699dced5468b
      labels:
        app.kubernetes.io/name: quorate-alertmanager
        app.kubernetes.io/part-of: quorate
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: quorate-alertmanager
                  app.kubernetes.io/part-of: quorate
              topologyKey: kubernetes.io/hostname
            weight: 100
      automountServiceAccountToken: false
      containers:
      - args:
        - --config.file=/etc/quorate/config/alertmanager.yaml
        - --storage.path=/data
        - --cluster.listen-address=[$(POD_IP)]:9094
        - --cluster.peer=quorate-alertmanager-peers:9094
        - --cluster.reconnect-timeout=5m
        env:
        - name: POD_IP
          valueFrom:
            fieldRef:
              fieldPath: status.podIP
        image: quay.io/prometheus/alertmanager:v0.28.1
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /-/ready
            port: http
          periodSeconds: 20
          timeoutSeconds: 5
        name: quorate-alertmanager
        ports:
        - containerPort: 9093
          name: http
        readinessProbe:
          failureThreshold: 3
          httpGet:
            path: /-/ready
            port: http
          periodSeconds: 10
          timeoutSeconds: 5
        resources:
          limits:
            memory: 256Mi
          requests:
            cpu: 50m
            memory: 64Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 180
          httpGet:
            path: /-/ready
            port: http
          periodSeconds: 5
          timeoutSeconds: 5
        volumeMounts:
        - mountPath: /etc/quorate/config
          name: config
        - mountPath: /data
          name: data
      enableServiceLinks: false
      securityContext:
        fsGroup: 65534
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65534
        runAsNonRoot: true
        runAsUser: 65534
        seccompProfile:
          type: RuntimeDefault
      tolerations:
      - effect: NoSchedule
        key: nvidia.com/gpu
        operator: Exists
      volumes:
      - configMap:
          items:
          - key: alertmanager.yaml
            path: alertmanager.yaml
          name: quorate-alertmanager
        name: config
      - emptyDir: {}
        name: data
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/name: quorate-alertmanager-peers
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: monitoring
  name: quorate-alertmanager-peers
  namespace: quorate
spec:
  clusterIP: None
  ports:
  - name: gossip
    port: 9094
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: quorate-alertmanager
    app.kubernetes.io/part-of: quorate
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/name: quorate-alertmanager
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: monitoring
  name: quorate-alertmanager
  namespace: quorate
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: quorate-alertmanager
      app.kubernetes.io/part-of: quorate
  unhealthyPodEvictionPolicy: AlwaysAllow
---
apiVersion: v1
data:
  dashboards.yaml: |
    apiVersion: 1
    providers:
      - name: quorate
        type: file
        options: { path: /etc/quorate/config/json }
  datasources.yaml: |
    apiVersion: 1
    datasources:
      - name: Prometheus
        uid: prometheus
        type: prometheus
        access: proxy
        url: http://quorate-prometheus:9090
        isDefault: true
  grafana.ini: |
    ; Read-only and stateless, with no accounts and no calls to the internet.
    [auth]
    disable_login_form = true
    [auth.basic]
    enabled = false
    [auth.anonymous]
    enabled = true
    org_role = Viewer
    [security]
    disable_initial_admin_creation = true
    disable_gravatar = true
    [analytics]
    reporting_enabled = false
    check_for_updates = false
    check_for_plugin_updates = false
    [news]
    news_feed_enabled = false
    [plugins]
    preinstall_disabled = true
    public_key_retrieval_disabled = true
    [snapshots]
    external_enabled = false
    [log]
    mode = console
    [dashboards]
    default_home_dashboard_path = /etc/quorate/config/json/quorate.json
  platform.json: |
    {
      "title": "Quorate: inference platform",
      "uid": "quorate-platform",
      "schemaVersion": 39,
      "version": 1,
      "editable": true,
      "refresh": "10s",
      "time": {"from": "now-1h", "to": "now"},
      "tags": ["quorate", "triton"],
      "templating": {"list": [{"name": "datasource", "type": "datasource", "query": "prometheus", "label": "Prometheus"}]},
      "panels": [
        {
          "id": 29,
          "title": "Inference route",
          "type": "row",
          "gridPos": {"x": 0, "y": 0, "w": 24, "h": 1}
        },
        {
          "id": 30,
          "title": "Calls",
          "type": "timeseries",
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "gridPos": {"x": 0, "y": 1, "w": 6, "h": 7},
          "fieldConfig": {"defaults": {"unit": "reqps"}, "overrides": []},
          "targets": [{"refId": "A", "expr": "sum by (model, pod) (rate(quorate_router_inference_requests_total[5m]))", "legendFormat": "{{model}} {{pod}}"}]
        },
        {
          "id": 31,
          "title": "Errors",
          "type": "timeseries",
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "gridPos": {"x": 6, "y": 1, "w": 6, "h": 7},
          "fieldConfig": {"defaults": {"unit": "reqps"}, "overrides": []},
          "targets": [{"refId": "A", "expr": "sum by (model, pod) (rate(quorate_router_inference_errors_total[5m]))", "legendFormat": "{{model}} {{pod}}"}]
        },
        {
          "id": 32,
          "title": "Retries",
          "type": "timeseries",
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "gridPos": {"x": 12, "y": 1, "w": 6, "h": 7},
          "fieldConfig": {"defaults": {"unit": "reqps"}, "overrides": []},
          "targets": [{"refId": "A", "expr": "sum by (model, pod) (rate(quorate_router_inference_retries_total[5m]))", "legendFormat": "{{model}} {{pod}}"}]
        },
        {
          "id": 33,
          "title": "Latency, 99th percentile",
          "type": "timeseries",
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "gridPos": {"x": 18, "y": 1, "w": 6, "h": 7},
          "fieldConfig": {"defaults": {"unit": "s"}, "overrides": []},
          "targets": [{"refId": "A", "expr": "histogram_quantile(0.99, sum by (model, pod, le) (rate(quorate_router_inference_seconds_bucket[5m])))", "legendFormat": "{{model}} {{pod}}"}]
        },
        {
          "id": 1,
          "title": "Triton",
          "type": "row",
          "gridPos": {"x": 0, "y": 8, "w": 24, "h": 1}
        },
        {
          "id": 2,
          "title": "Pods up",
          "type": "timeseries",
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "gridPos": {"x": 0, "y": 9, "w": 8, "h": 7},
          "fieldConfig": {"defaults": {"unit": "short"}, "overrides": []},
          "targets": [{"refId": "A", "expr": "sum by (pool) (up{job=\"triton\"})", "legendFormat": "{{pool}}"}]
        },
        {
          "id": 3,
          "title": "Requests by version",
          "type": "timeseries",
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "gridPos": {"x": 8, "y": 9, "w": 8, "h": 7},
          "fieldConfig": {"defaults": {"unit": "reqps"}, "overrides": []},
          "targets": [{"refId": "A", "expr": "sum by (pool, model, version) (rate(nv_inference_request_success{model!~\"_.*\"}[5m]))", "legendFormat": "{{pool}} {{model}} v{{version}}"}]
        },
        {
          "id": 4,
          "title": "Failed requests",
          "type": "timeseries",
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "gridPos": {"x": 16, "y": 9, "w": 8, "h": 7},
          "fieldConfig": {"defaults": {"unit": "reqps"}, "overrides": []},
          "targets": [{"refId": "A", "expr": "sum by (pool, model) (rate(nv_inference_request_failure{model!~\"_.*\"}[5m]))", "legendFormat": "{{pool}} {{model}}"}]
        },
        {
          "id": 5,
          "title": "Mean latency",
          "type": "timeseries",
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "gridPos": {"x": 0, "y": 16, "w": 8, "h": 7},
          "fieldConfig": {"defaults": {"unit": "µs"}, "overrides": []},
          "targets": [{"refId": "A", "expr": "sum by (pool, model) (rate(nv_inference_request_duration_us{model!~\"_.*\"}[5m])) / sum by (pool, model) (rate(nv_inference_request_success{model!~\"_.*\"}[5m]))", "legendFormat": "{{pool}} {{model}}"}]
        },
        {
          "id": 6,
          "title": "Mean queue time",
          "type": "timeseries",
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "gridPos": {"x": 8, "y": 16, "w": 8, "h": 7},
          "fieldConfig": {"defaults": {"unit": "µs"}, "overrides": []},
          "targets": [{"refId": "A", "expr": "sum by (pool, model) (rate(nv_inference_queue_duration_us{model!~\"_.*\"}[5m])) / sum by (pool, model) (rate(nv_inference_request_success{model!~\"_.*\"}[5m]))", "legendFormat": "{{pool}} {{model}}"}]
        },
        {
          "id": 7,
          "title": "Mean batch size",
          "type": "timeseries",
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "gridPos": {"x": 16, "y": 16, "w": 8, "h": 7},
          "fieldConfig": {"defaults": {"unit": "short"}, "overrides": []},
          "targets": [{"refId": "A", "expr": "sum by (pool, model) (rate(nv_inference_count{model!~\"_.*\"}[5m])) / sum by (pool, model) (rate(nv_inference_exec_count{model!~\"_.*\"}[5m]))", "legendFormat": "{{pool}} {{model}}"}]
        },
        {
          "id": 8,
          "title": "Response cache hits",
          "type": "timeseries",
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "gridPos": {"x": 0, "y": 23, "w": 8, "h": 7},
          "fieldConfig": {"defaults": {"unit": "percentunit"}, "overrides": []},
          "targets": [{"refId": "A", "expr": "sum by (pool, model) (rate(nv_cache_num_hits_per_model{model!~\"_.*\"}[5m])) / sum by (pool, model) (rate(nv_inference_request_success{model!~\"_.*\"}[5m]))", "legendFormat": "{{pool}} {{model}}"}]
        },
        {
          "id": 9,
          "title": "GPU utilization",
          "type": "timeseries",
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "gridPos": {"x": 8, "y": 23, "w": 8, "h": 7},
          "fieldConfig": {"defaults": {"unit": "percentunit"}, "overrides": []},
          "targets": [{"refId": "A", "expr": "max by (instance) (nv_gpu_utilization)", "legendFormat": "{{instance}}"}]
        },
        {
          "id": 10,
          "title": "GPU memory",
          "type": "timeseries",
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "gridPos": {"x": 16, "y": 23, "w": 8, "h": 7},
          "fieldConfig": {"defaults": {"unit": "bytes"}, "overrides": []},
          "targets": [{"refId": "A", "expr": "sum by (instance) (nv_gpu_memory_used_bytes)", "legendFormat": "{{instance}}"}]
        },
        {
          "id": 11,
          "title": "Model registry",
          "type": "row",
          "gridPos": {"x": 0, "y": 30, "w": 24, "h": 1}
        },
        {
          "id": 12,
          "title": "Deployed version",
          "type": "timeseries",
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "gridPos": {"x": 0, "y": 31, "w": 8, "h": 7},
          "fieldConfig": {"defaults": {"unit": "none"}, "overrides": []},
          "targets": [{"refId": "A", "expr": "max by (pool, model) (quorate_registry_deployed_version)", "legendFormat": "{{pool}} {{model}}"}]
        },
        {
          "id": 13,
          "title": "Rollout in progress",
          "type": "timeseries",
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "gridPos": {"x": 8, "y": 31, "w": 8, "h": 7},
          "fieldConfig": {"defaults": {"unit": "none"}, "overrides": []},
          "targets": [{"refId": "A", "expr": "max by (pool, model) (quorate_registry_rollout_in_progress)", "legendFormat": "{{pool}} {{model}}"}]
        },
        {
          "id": 14,
          "title": "Last rollout failed",
          "type": "timeseries",
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "gridPos": {"x": 16, "y": 31, "w": 8, "h": 7},
          "fieldConfig": {"defaults": {"unit": "none"}, "overrides": []},
          "targets": [{"refId": "A", "expr": "max by (pool, model) (quorate_registry_rollout_failed)", "legendFormat": "{{pool}} {{model}}"}]
        },
        {
          "id": 15,
          "title": "Ready pods",
          "type": "timeseries",
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "gridPos": {"x": 0, "y": 38, "w": 8, "h": 7},
          "fieldConfig": {"defaults": {"unit": "short"}, "overrides": []},
          "targets": [{"refId": "A", "expr": "max by (pool) (quorate_registry_pods_ready)", "legendFormat": "{{pool}}"}]
        },
        {
          "id": 16,
          "title": "Requests by status",
          "type": "timeseries",
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "gridPos": {"x": 8, "y": 38, "w": 8, "h": 7},
          "fieldConfig": {"defaults": {"unit": "reqps"}, "overrides": []},
          "targets": [{"refId": "A", "expr": "sum by (code) (rate(quorate_registry_requests_total[5m]))", "legendFormat": "{{code}}"}]
        },
        {
          "id": 17,
          "title": "Database reachable",
          "type": "timeseries",
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "gridPos": {"x": 16, "y": 38, "w": 8, "h": 7},
          "fieldConfig": {"defaults": {"unit": "none"}, "overrides": []},
          "targets": [{"refId": "A", "expr": "quorate_registry_database_up", "legendFormat": "{{instance}}"}]
        },
        {
          "id": 18,
          "title": "Routers",
          "type": "row",
          "gridPos": {"x": 0, "y": 45, "w": 24, "h": 1}
        },
        {
          "id": 19,
          "title": "MySQL clients waiting for a primary",
          "type": "timeseries",
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "gridPos": {"x": 0, "y": 46, "w": 8, "h": 7},
          "fieldConfig": {"defaults": {"unit": "short"}, "overrides": []},
          "targets": [{"refId": "A", "expr": "quorate_router_held_connections", "legendFormat": "{{instance}}"}]
        },
        {
          "id": 20,
          "title": "Redis clients",
          "type": "timeseries",
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "gridPos": {"x": 8, "y": 46, "w": 8, "h": 7},
          "fieldConfig": {"defaults": {"unit": "short"}, "overrides": []},
          "targets": [{"refId": "A", "expr": "sum by (instance) (quorate_router_redis_clients)", "legendFormat": "{{instance}}"}]
        },
        {
          "id": 21,
          "title": "S3 requests",
          "type": "timeseries",
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "gridPos": {"x": 16, "y": 46, "w": 8, "h": 7},
          "fieldConfig": {"defaults": {"unit": "reqps"}, "overrides": []},
          "targets": [{"refId": "A", "expr": "sum by (instance) (rate(quorate_router_s3_requests_total[5m]))", "legendFormat": "{{instance}}"}]
        },
        {
          "id": 22,
          "title": "Anomalies and forecasts",
          "type": "row",
          "gridPos": {"x": 0, "y": 53, "w": 24, "h": 1}
        },
        {
          "id": 23,
          "title": "Latency, relative to the anomaly threshold",
          "type": "timeseries",
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "gridPos": {"x": 0, "y": 54, "w": 8, "h": 7},
          "fieldConfig": {"defaults": {"unit": "percentunit"}, "overrides": []},
          "targets": [{"refId": "A", "expr": "quorate:signal{kind=\"latency\"} / quorate:signal:threshold", "legendFormat": "{{signal}} {{cluster}} {{pool}} {{model}}"}]
        },
        {
          "id": 24,
          "title": "Lag, relative to the anomaly threshold",
          "type": "timeseries",
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "gridPos": {"x": 8, "y": 54, "w": 8, "h": 7},
          "fieldConfig": {"defaults": {"unit": "percentunit"}, "overrides": []},
          "targets": [{"refId": "A", "expr": "quorate:signal{kind=\"lag\"} / quorate:signal:threshold", "legendFormat": "{{signal}} {{cluster}} {{pool}} {{model}}"}]
        },
        {
          "id": 25,
          "title": "Error rate, relative to the anomaly threshold",
          "type": "timeseries",
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "gridPos": {"x": 16, "y": 54, "w": 8, "h": 7},
          "fieldConfig": {"defaults": {"unit": "percentunit"}, "overrides": []},
          "targets": [{"refId": "A", "expr": "quorate:signal{kind=\"errors\"} / quorate:signal:threshold", "legendFormat": "{{signal}} {{cluster}} {{pool}} {{model}}"}]
        },
        {
          "id": 26,
          "title": "Free disk space",
          "type": "timeseries",
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "gridPos": {"x": 0, "y": 61, "w": 8, "h": 7},
          "fieldConfig": {"defaults": {"unit": "percentunit"}, "overrides": []},
          "targets": [{"refId": "A", "expr": "quorate:disk_free:ratio", "legendFormat": "{{instance}} {{dir}}"}]
        },
        {
          "id": 27,
          "title": "Free disk space in 24 hours",
          "type": "timeseries",
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "gridPos": {"x": 8, "y": 61, "w": 8, "h": 7},
          "fieldConfig": {"defaults": {"unit": "percentunit"}, "overrides": []},
          "targets": [{"refId": "A", "expr": "clamp(quorate:disk_free:ratio_in_1d, 0, 1)", "legendFormat": "{{instance}} {{dir}}"}]
        },
        {
          "id": 28,
          "title": "Targets down",
          "type": "timeseries",
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "gridPos": {"x": 16, "y": 61, "w": 8, "h": 7},
          "fieldConfig": {"defaults": {"unit": "short"}, "overrides": []},
          "targets": [{"refId": "A", "expr": "sum by (job) (1 - up{job=~\"quorate-.+|triton\"})", "legendFormat": "{{job}}"}]
        }
      ]
    }
  quorate.json: |
    {
      "title": "Quorate",
      "uid": "quorate",
      "schemaVersion": 39,
      "version": 1,
      "editable": true,
      "refresh": "10s",
      "time": {
        "from": "now-1h",
        "to": "now"
      },
      "tags": [
        "quorate",
        "mariadb"
      ],
      "templating": {
        "list": [
          {
            "name": "datasource",
            "type": "datasource",
            "query": "prometheus",
            "label": "Prometheus"
          }
        ]
      },
      "panels": [
        {
          "id": 1,
          "title": "Takes writes",
          "type": "stat",
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "gridPos": {
            "x": 0,
            "y": 0,
            "w": 4,
            "h": 4
          },
          "fieldConfig": {
            "defaults": {
              "unit": "short"
            },
            "overrides": []
          },
          "targets": [
            {
              "refId": "A",
              "expr": "max by (cluster) (quorate_writable)",
              "legendFormat": ""
            }
          ]
        },
        {
          "id": 2,
          "title": "Failover possible",
          "type": "stat",
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "gridPos": {
            "x": 4,
            "y": 0,
            "w": 4,
            "h": 4
          },
          "fieldConfig": {
            "defaults": {
              "unit": "short"
            },
            "overrides": []
          },
          "targets": [
            {
              "refId": "A",
              "expr": "max(quorate_quorum)",
              "legendFormat": ""
            }
          ]
        },
        {
          "id": 3,
          "title": "Epoch",
          "type": "stat",
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "gridPos": {
            "x": 8,
            "y": 0,
            "w": 4,
            "h": 4
          },
          "fieldConfig": {
            "defaults": {
              "unit": "short"
            },
            "overrides": []
          },
          "targets": [
            {
              "refId": "A",
              "expr": "max by (cluster) (quorate_epoch)",
              "legendFormat": ""
            }
          ]
        },
        {
          "id": 4,
          "title": "Supervisors there",
          "type": "stat",
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "gridPos": {
            "x": 12,
            "y": 0,
            "w": 4,
            "h": 4
          },
          "fieldConfig": {
            "defaults": {
              "unit": "short"
            },
            "overrides": []
          },
          "targets": [
            {
              "refId": "A",
              "expr": "max(quorate_voters_reachable)",
              "legendFormat": ""
            }
          ]
        },
        {
          "id": 5,
          "title": "Replicas that acknowledge",
          "type": "stat",
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "gridPos": {
            "x": 16,
            "y": 0,
            "w": 4,
            "h": 4
          },
          "fieldConfig": {
            "defaults": {
              "unit": "short"
            },
            "overrides": []
          },
          "targets": [
            {
              "refId": "A",
              "expr": "max by (cluster) (quorate_ack_set)",
              "legendFormat": ""
            }
          ]
        },
        {
          "id": 6,
          "title": "Paused",
          "type": "stat",
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "gridPos": {
            "x": 20,
            "y": 0,
            "w": 4,
            "h": 4
          },
          "fieldConfig": {
            "defaults": {
              "unit": "short"
            },
            "overrides": []
          },
          "targets": [
            {
              "refId": "A",
              "expr": "max by (cluster) (quorate_paused)",
              "legendFormat": ""
            }
          ]
        },
        {
          "id": 7,
          "title": "Healthy nodes",
          "type": "timeseries",
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "gridPos": {
            "x": 0,
            "y": 4,
            "w": 12,
            "h": 7
          },
          "fieldConfig": {
            "defaults": {
              "unit": "short"
            },
            "overrides": []
          },
          "targets": [
            {
              "refId": "A",
              "expr": "max by (cluster, node) (quorate_node_healthy)",
              "legendFormat": "{{node}}"
            }
          ]
        },
        {
          "id": 8,
          "title": "Replication lag",
          "type": "timeseries",
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "gridPos": {
            "x": 12,
            "y": 4,
            "w": 12,
            "h": 7
          },
          "fieldConfig": {
            "defaults": {
              "unit": "s"
            },
            "overrides": []
          },
          "targets": [
            {
              "refId": "A",
              "expr": "min by (cluster, node) (quorate_node_lag_seconds)",
              "legendFormat": "{{node}}"
            }
          ]
        },
        {
          "id": 9,
          "title": "Age of the servers' last answers",
          "type": "timeseries",
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "gridPos": {
            "x": 0,
            "y": 11,
            "w": 12,
            "h": 7
          },
          "fieldConfig": {
            "defaults": {
              "unit": "s"
            },
            "overrides": []
          },
          "targets": [
            {
              "refId": "A",
              "expr": "min by (cluster, node) (quorate_node_answer_age_seconds)",
              "legendFormat": "{{node}}"
            }
          ]
        },
        {
          "id": 10,
          "title": "Silence of agents, and what would be taken for a death",
          "type": "timeseries",
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "gridPos": {
            "x": 12,
            "y": 11,
            "w": 12,
            "h": 7
          },
          "fieldConfig": {
            "defaults": {
              "unit": "s"
            },
            "overrides": []
          },
          "targets": [
            {
              "refId": "A",
              "expr": "min by (cluster, node) (quorate_node_silence_seconds)",
              "legendFormat": "{{node}}"
            },
            {
              "refId": "B",
              "expr": "max by (cluster, node) (quorate_node_silence_threshold_seconds)",
              "legendFormat": "{{node}} threshold"
            }
          ]
        },
        {
          "id": 11,
          "title": "Held back",
          "type": "timeseries",
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "gridPos": {
            "x": 0,
            "y": 18,
            "w": 12,
            "h": 7
          },
          "fieldConfig": {
            "defaults": {
              "unit": "short"
            },
            "overrides": []
          },
          "targets": [
            {
              "refId": "A",
              "expr": "max by (cluster) (quorate_held_back)",
              "legendFormat": "things that wait"
            }
          ]
        },
        {
          "id": 12,
          "title": "Orders to agents",
          "type": "timeseries",
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "gridPos": {
            "x": 12,
            "y": 18,
            "w": 12,
            "h": 7
          },
          "fieldConfig": {
            "defaults": {
              "unit": "ops"
            },
            "overrides": []
          },
          "targets": [
            {
              "refId": "A",
              "expr": "sum by (task) (rate(quorate_orders_total[5m]))",
              "legendFormat": "{{task}}"
            }
          ]
        },
        {
          "id": 13,
          "title": "Disks used",
          "type": "timeseries",
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "gridPos": {
            "x": 0,
            "y": 25,
            "w": 12,
            "h": 7
          },
          "fieldConfig": {
            "defaults": {
              "unit": "percentunit",
              "min": 0,
              "max": 1
            },
            "overrides": []
          },
          "targets": [
            {
              "refId": "A",
              "expr": "max by (cluster, node) (1 - quorate_node_disk_free_bytes / quorate_node_disk_size_bytes)",
              "legendFormat": "{{node}}"
            },
            {
              "refId": "B",
              "expr": "1 - quorate_supervisor_disk_free_bytes / quorate_supervisor_disk_size_bytes",
              "legendFormat": "supervisor {{instance}}"
            }
          ]
        },
        {
          "id": 14,
          "title": "Redis: what is missing",
          "type": "timeseries",
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "gridPos": {
            "x": 12,
            "y": 25,
            "w": 12,
            "h": 7
          },
          "fieldConfig": {
            "defaults": {
              "min": 0
            },
            "overrides": []
          },
          "targets": [
            {
              "refId": "A",
              "expr": "16384 - max by (cluster) (quorate_redis_slots_served)",
              "legendFormat": "{{cluster}}: slots unserved"
            },
            {
              "refId": "B",
              "expr": "min by (cluster) (quorate_redis_shards_unprotected)",
              "legendFormat": "{{cluster}}: masters without a replica"
            }
          ]
        },
        {
          "id": 15,
          "title": "Redis: takeovers, and bytes lost in them",
          "type": "timeseries",
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "gridPos": {
            "x": 0,
            "y": 32,
            "w": 12,
            "h": 7
          },
          "fieldConfig": {
            "defaults": {
              "min": 0
            },
            "overrides": []
          },
          "targets": [
            {
              "refId": "A",
              "expr": "max by (cluster) (increase(quorate_redis_takeovers_total[5m]))",
              "legendFormat": "{{cluster}}: takeovers"
            },
            {
              "refId": "B",
              "expr": "max by (cluster) (increase(quorate_redis_lost_bytes_total[5m]))",
              "legendFormat": "{{cluster}}: bytes lost"
            }
          ]
        },
        {
          "id": 16,
          "title": "SeaweedFS: servers, incomplete volumes and findings",
          "type": "timeseries",
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "gridPos": {
            "x": 12,
            "y": 32,
            "w": 12,
            "h": 7
          },
          "fieldConfig": {
            "defaults": {
              "min": 0
            },
            "overrides": []
          },
          "targets": [
            {
              "refId": "A",
              "expr": "min by (cluster) (quorate_seaweedfs_volume_servers)",
              "legendFormat": "{{cluster}}: volume servers"
            },
            {
              "refId": "B",
              "expr": "max by (cluster) (quorate_seaweedfs_volumes_incomplete)",
              "legendFormat": "{{cluster}}: incomplete volumes"
            },
            {
              "refId": "C",
              "expr": "max by (cluster, severity) (quorate_seaweedfs_findings)",
              "legendFormat": "{{cluster}}: {{severity}}"
            }
          ]
        },
        {
          "id": 17,
          "title": "Backups: binlog archive lag",
          "type": "timeseries",
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "gridPos": {
            "x": 0,
            "y": 39,
            "w": 12,
            "h": 7
          },
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "s"
            },
            "overrides": []
          },
          "targets": [
            {
              "refId": "A",
              "expr": "min by (cluster) (quorate_backup_archive_lag_seconds)",
              "legendFormat": "{{cluster}}"
            }
          ]
        },
        {
          "id": 18,
          "title": "Backups: age and restorable window",
          "type": "timeseries",
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "gridPos": {
            "x": 12,
            "y": 39,
            "w": 12,
            "h": 7
          },
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "s"
            },
            "overrides": []
          },
          "targets": [
            {
              "refId": "A",
              "expr": "time() - max by (cluster) (quorate_backup_last_timestamp_seconds)",
              "legendFormat": "{{cluster}}: newest backup"
            },
            {
              "refId": "B",
              "expr": "time() - max by (cluster) (quorate_backup_restorable_from_timestamp_seconds)",
              "legendFormat": "{{cluster}}: start of the window"
            },
            {
              "refId": "C",
              "expr": "time() - max(quorate_backup_drill_timestamp_seconds)",
              "legendFormat": "last passed drill"
            }
          ]
        },
        {
          "id": 19,
          "title": "Redis: replica lag",
          "type": "timeseries",
          "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "gridPos": {"x": 0, "y": 46, "w": 12, "h": 8},
          "fieldConfig": {"defaults": {"unit": "bytes"}, "overrides": []},
          "targets": [{"refId": "A", "expr": "max by (cluster) (quorate_redis_replica_lag_bytes)", "legendFormat": "{{cluster}}"}]
        }
      ]
    }
kind: ConfigMap
metadata:
  labels:
    app.kubernetes.io/name: quorate-grafana
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: monitoring
  name: quorate-grafana
  namespace: quorate
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/name: quorate-grafana
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: monitoring
  name: quorate-grafana
  namespace: quorate
spec:
  ports:
  - name: http
    port: 3000
  selector:
    app.kubernetes.io/name: quorate-grafana
    app.kubernetes.io/part-of: quorate
  sessionAffinity: ClientIP
---
apiVersion: apps/v1
kind: Deployment
metadata:
  labels:
    app.kubernetes.io/name: quorate-grafana
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: monitoring
  name: quorate-grafana
  namespace: quorate
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: quorate-grafana
      app.kubernetes.io/part-of: quorate
  template:
    metadata:
      annotations:
        quorate.io/settings: fnv-11d842b22b1dc4fb
      labels:
        app.kubernetes.io/name: quorate-grafana
        app.kubernetes.io/part-of: quorate
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: quorate-grafana
                  app.kubernetes.io/part-of: quorate
              topologyKey: kubernetes.io/hostname
            weight: 100
      automountServiceAccountToken: false
      containers:
      - env:
        - name: GF_PATHS_CONFIG
          value: /etc/quorate/config/grafana.ini
        - name: GF_PATHS_PROVISIONING
          value: /etc/quorate/config
        - name: GF_PATHS_DATA
          value: /data
        - name: GF_PATHS_PLUGINS
          value: /data/plugins
        - name: TMPDIR
          value: /data
        image: docker.io/grafana/grafana:12.1.1
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /api/health
            port: http
          periodSeconds: 20
          timeoutSeconds: 5
        name: quorate-grafana
        ports:
        - containerPort: 3000
          name: http
        readinessProbe:
          failureThreshold: 3
          httpGet:
            path: /api/health
            port: http
          periodSeconds: 10
          timeoutSeconds: 5
        resources:
          limits:
            memory: 768Mi
          requests:
            cpu: 50m
            memory: 192Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 180
          httpGet:
            path: /api/health
            port: http
          periodSeconds: 5
          timeoutSeconds: 5
        volumeMounts:
        - mountPath: /etc/quorate/config
          name: config
        - mountPath: /data
          name: data
      enableServiceLinks: false
      securityContext:
        fsGroup: 65534
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65534
        runAsNonRoot: true
        runAsUser: 65534
        seccompProfile:
          type: RuntimeDefault
      tolerations:
      - effect: NoSchedule
        key: nvidia.com/gpu
        operator: Exists
      volumes:
      - configMap:
          items:
          - key: grafana.ini
            path: grafana.ini
          - key: datasources.yaml
            path: datasources/datasources.yaml
          - key: dashboards.yaml
            path: dashboards/dashboards.yaml
          - key: quorate.json
            path: json/quorate.json
          - key: platform.json
            path: json/platform.json
          name: quorate-grafana
        name: config
      - emptyDir: {}
        name: data
---
apiVersion: v1
data:
  jaeger.yaml: |
    receivers:
      otlp:
        protocols:
          http: { endpoint: ":4318" }
    exporters:
      jaeger_storage_exporter: { trace_storage: recent }
    extensions:
      jaeger_storage:
        backends:
          recent:
            memory: { max_traces: 20000 }
      jaeger_query:
        storage: { traces: recent }
        http: { endpoint: ":16686" }
    service:
      extensions: [jaeger_storage, jaeger_query]
      pipelines:
        traces: { receivers: [otlp], exporters: [jaeger_storage_exporter] }
kind: ConfigMap
metadata:
  labels:
    app.kubernetes.io/name: quorate-jaeger
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: monitoring
  name: quorate-jaeger
  namespace: quorate
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/name: quorate-jaeger
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: monitoring
  name: quorate-jaeger
  namespace: quorate
spec:
  ports:
  - name: http
    port: 16686
  - name: otlp
    port: 4318
  selector:
    app.kubernetes.io/name: quorate-jaeger
    app.kubernetes.io/part-of: quorate
  sessionAffinity: ClientIP
---
apiVersion: apps/v1
kind: Deployment
metadata:
  labels:
    app.kubernetes.io/name: quorate-jaeger
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: monitoring
  name: quorate-jaeger
  namespace: quorate
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: quorate-jaeger
      app.kubernetes.io/part-of: quorate
  template:
    metadata:
      annotations:
        quorate.io/settings: fnv-67f841fda38005e7
      labels:
        app.kubernetes.io/name: quorate-jaeger
        app.kubernetes.io/part-of: quorate
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: quorate-jaeger
                  app.kubernetes.io/part-of: quorate
              topologyKey: kubernetes.io/hostname
            weight: 100
      automountServiceAccountToken: false
      containers:
      - args:
        - --config=/etc/quorate/config/jaeger.yaml
        image: docker.io/jaegertracing/jaeger:2.10.0
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /
            port: http
          periodSeconds: 20
          timeoutSeconds: 5
        name: quorate-jaeger
        ports:
        - containerPort: 16686
          name: http
        - containerPort: 4318
          name: otlp
        readinessProbe:
          failureThreshold: 3
          httpGet:
            path: /
            port: http
          periodSeconds: 10
          timeoutSeconds: 5
        resources:
          limits:
            memory: 512Mi
          requests:
            cpu: 50m
            memory: 128Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 180
          httpGet:
            path: /
            port: http
          periodSeconds: 5
          timeoutSeconds: 5
        volumeMounts:
        - mountPath: /etc/quorate/config
          name: config
        - mountPath: /data
          name: data
      enableServiceLinks: false
      securityContext:
        fsGroup: 65534
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65534
        runAsNonRoot: true
        runAsUser: 65534
        seccompProfile:
          type: RuntimeDefault
      tolerations:
      - effect: NoSchedule
        key: nvidia.com/gpu
        operator: Exists
      volumes:
      - configMap:
          items:
          - key: jaeger.yaml
            path: jaeger.yaml
          name: quorate-jaeger
        name: config
      - emptyDir: {}
        name: data
