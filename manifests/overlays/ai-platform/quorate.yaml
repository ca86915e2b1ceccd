# The inference platform on an offline Kubernetes 1.28 cluster with one control-plane node, two GPU workers and one CPU worker.
# Copy this directory, set the addresses under `addons`, and run `quorate platform install` on the copy. See docs/platform.md.
secrets: cluster
self_signed_tls: true
istio_annotation: true
# Kubernetes 1.28 has no native sidecars by default.
sidecar: classic
# `apps` is the namespace of the examples.
applications: [ai-platform/*, apps/*]
# With these sizes the site requests under 24 GiB, and fits workers of 16 GB. docs/sizing.md derives sizes from your data.
clusters:
  mariadb: {memory_mib: 2048}
# Redis replicates asynchronously here, so a failover or power cut can lose its last writes. docs/redis.md has the lossless recipe.
redis: {memory_mib: 768}
seaweedfs:
  memory_mib: 768
  # Flannel enforces no NetworkPolicy, so only TLS keeps other pods away from the volume servers. See docs/security.md.
  encrypt_content: true
  refuse_sse: true
backup:
  claim: backups
  key_secret: backup-key
platform:
  namespace: ai-platform
  route: true
  own_s3_accounts: true
  pools:
    default:
      # The release must suit the nodes' driver and your TensorRT plans; see docs/triton.md.
      image: nvcr.io/nvidia/tritonserver:24.10-py3
      replicas: 2
      gpus: 1
      require_gpu: true
      runtime_class: nvidia
      # The total size of the models; see docs/sizing.md.
      models_gib: 15
      # `redis` shares the response cache between the pods, and adds a cluster of 6 GiB.
      cache: local
      pod:
        node_selector: {accelerator: nvidia}
  ingress:
    # F5's controller also needs `host`.
    class: nginx
    annotations: {nginx.ingress.kubernetes.io/proxy-read-timeout: "600", nginx.org/proxy-read-timeout: 600s}
  monitoring: {}
  tracing: {}
  # Where the cluster has its own device plugin, metrics-server, Fluent Bit or address pool, the install uses that.
  addons:
    nvidia: {}
    coredns: {}
    metrics_server: {}
    fluent_bit: {}
    metallb:
      addresses: [10.0.0.240-10.0.0.250]
    nfs:
      server: 10.0.0.10
      path: /srv/nfs/backups
