# promtool test rules manifests/monitoring/platform.test.yaml
rule_files: [platform.rules.yaml]
evaluation_interval: 1m
tests:
  - name: signals are compared with their own baselines
    interval: 1m
    input_series:
      - { series: 'up{job="quorate-supervisor"}', values: 1x150 }
      # `fast` goes from 10 to 50 ms and begins to fail. `slow` always takes a second, and a sixth of its requests fail.
      - { series: 'nv_inference_request_success{model="fast"}', values: 0+100x150 }
      - { series: 'nv_inference_request_duration_us{model="fast"}', values: 0+1e6x130 135e6+5e6x19 }
      - { series: 'nv_inference_request_failure{model="fast"}', values: 0x130 5+5x19 }
      - { series: 'nv_inference_request_success{model="slow"}', values: 0+100x150 }
      - { series: 'nv_inference_request_duration_us{model="slow"}', values: 0+1e8x150 }
      - { series: 'nv_inference_request_failure{model="slow"}', values: 0+20x150 }
      - { series: 'quorate_node_lag_seconds{cluster="lagging"}', values: 0x10 NaN 0x118 5x19 }
      - { series: 'quorate_node_lag_seconds{cluster="within-margin"}', values: 0x130 0.5x19 }
      - { series: 'quorate_node_lag_seconds{cluster="spike"}', values: 0x145 60x4 }
      - { series: 'quorate_node_lag_seconds{cluster="noisy"}', values: 0x30 9x10 0x88 9x19 }
      - { series: 'quorate_node_lag_seconds{cluster="new"}', values: _x60 0x70 5x19 }
      - { series: 'quorate_redis_replica_lag_bytes{cluster="cache"}', values: 100x130 5e6x19 }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 130m, exp_samples: [] }
      - expr: count by (alertname, model, cluster) (ALERTS{alertstate="firing"})
        eval_time: 150m
        exp_samples:
          - { labels: '{alertname="QuorateLatencyAnomaly", model="fast"}', value: 1 }
          - { labels: '{alertname="QuorateErrorRateAnomaly", model="fast"}', value: 1 }
          - { labels: '{alertname="QuorateLagAnomaly", cluster="lagging"}', value: 1 }
          - { labels: '{alertname="QuorateLagAnomaly", cluster="cache"}', value: 1 }
    alert_rule_test:
      - alertname: QuorateLatencyAnomaly
        eval_time: 150m
        exp_alerts:
          - exp_labels: { severity: warning, kind: latency, signal: inference_seconds, model: fast }
            exp_annotations:
              summary: inference_seconds of fast is far above its baseline
              runbook_url: docs/runbooks/anomaly.md

  - name: only a disk that fills within a day is forecast
    interval: 1m
    input_series:
      - { series: 'up{job="quorate-supervisor"}', values: 1x100 }
      - { series: 'quorate_agent_disk_size_bytes{instance="filling"}', values: 1000x100 }
      - { series: 'quorate_agent_disk_free_bytes{instance="filling"}', values: 450-1x100 }
      - { series: 'quorate_supervisor_disk_size_bytes{instance="slow"}', values: 1000x100 }
      - { series: 'quorate_supervisor_disk_free_bytes{instance="slow"}', values: 300-0.1x100 }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 50m, exp_samples: [] }
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 100m
        exp_samples: [{ labels: '{alertname="QuorateDiskFullSoon", instance="filling"}', value: 1 }]

  - name: targets, pools and rollouts
    interval: 1m
    input_series:
      - { series: 'up{job="quorate-supervisor"}', values: 1x5 0x65 }
      - { series: 'up{job="triton", pool="blue", instance="a"}', values: 1x5 0x65 }
      - { series: 'up{job="triton", pool="blue", instance="b"}', values: 1x70 }
      - { series: 'up{job="triton", pool="green"}', values: 1x5 0x65 }
      - { series: 'quorate_registry_pods_ready{pool="pending"}', values: 2x5 0x65 }
      - { series: 'quorate_registry_deployed_version{pool="pending", model="m"}', values: 3x70 }
      - { series: 'quorate_registry_pods_ready{pool="unused"}', values: 0x70 }
      - { series: 'quorate_registry_rollout_failed{pool="blue", model="m"}', values: 0x5 1x65 }
      - { series: 'quorate_registry_rollout_in_progress{pool="green", model="m"}', values: 0x5 1x65 }
      - { series: quorate_registry_database_up, values: 1x5 0x65 }
      - { series: 'nv_inference_request_success{pool="blue", model="m"}', values: 0x70 }
      - { series: 'nv_inference_request_failure{pool="blue", model="m"}', values: 0x5 1+1x65 }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 5m, exp_samples: [] }
      - expr: count by (alertname, pool) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples:
          - { labels: '{alertname="QuorateUnmonitored"}', value: 1 }
          - { labels: '{alertname="QuorateTargetDown"}', value: 1 }
          - { labels: '{alertname="QuorateTargetDown", pool="blue"}', value: 1 }
          - { labels: '{alertname="QuorateTargetDown", pool="green"}', value: 1 }
          - { labels: '{alertname="QuorateTritonPoolDown", pool="green"}', value: 1 }
          - { labels: '{alertname="QuorateTritonPoolDown", pool="pending"}', value: 1 }
          - { labels: '{alertname="QuorateInferenceFailing", pool="blue"}', value: 1 }
          - { labels: '{alertname="QuorateRolloutFailed", pool="blue"}', value: 1 }
          - { labels: '{alertname="QuorateRolloutStuck", pool="green"}', value: 1 }
          - { labels: '{alertname="QuorateRegistryUnavailable"}', value: 1 }

  - name: the error budget alerts while it burns fast
    interval: 1m
    input_series:
      - { series: 'quorate_router_inference_requests_total{model="within"}', values: 0+10000x60 }
      - { series: 'quorate_router_inference_errors_total{model="within"}', values: 0+1x60 }
      - { series: 'quorate_router_inference_requests_total{model="burning"}', values: 0+10000x60 }
      - { series: 'quorate_router_inference_errors_total{model="burning"}', values: 0+20x60 }
      - { series: 'quorate_router_inference_requests_total{model="recovered"}', values: 0+10000x60 }
      - { series: 'quorate_router_inference_errors_total{model="recovered"}', values: 0x10 5000x49 }
    promql_expr_test:
      - expr: count by (model) (ALERTS{alertname="QuorateInferenceErrorBudget"})
        eval_time: 60m
        exp_samples: [{ labels: '{model="burning"}', value: 1 }]
