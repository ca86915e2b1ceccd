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
