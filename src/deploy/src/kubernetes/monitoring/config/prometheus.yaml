global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files: ["*.rules.yaml"]
alerting:
  alertmanagers:
    - kubernetes_sd_configs: &tier
        - role: pod
          namespaces: { names: [TIER_NAMESPACE] }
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
        namespaces: { names: [ALL_NAMESPACES] }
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
