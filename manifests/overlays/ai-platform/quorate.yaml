# The inference platform on an offline Kubernetes 1.28 cluster with one control-plane node, two GPU workers and one CPU worker.
# Copy this directory, set the addresses under `addons`, and run `quorate platform install` on the copy. See docs/platform.md.
secrets: cluster
self_signed_tls: true
istio_annotation: true
# Kubernetes 1.28 has no native sidecars by default.
sidecar: classic
# `apps` is the namespace of the examples.
applications: [ai-platform/*, apps/*]
# Redis replicates asynchronously here, so a failover or power cut can lose its last writes. docs/redis.md has the lossless recipe.
redis:
  image: redis:7.0
seaweedfs: {}
backup:
  claim: backups
  key_secret: backup-key
platform:
  namespace: ai-platform
  route: true
  pools:
    default:
      image: nvcr.io/nvidia/tritonserver:24.10-py3
      replicas: 2
      gpus: 1
      # The total size of the models; see docs/sizing.md.
      models_gib: 15
      pod:
        node_selector: {accelerator: nvidia}
  ingress:
    class: nginx
  monitoring: {}
  tracing: {}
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
