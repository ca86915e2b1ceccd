# What Quorate sets up in Kubernetes. Change it, run `quorate manifests` again, then `kubectl apply -k`.
namespace: quorate
image: localhost/quorate:0.4.0
cluster_domain: cluster.local
clusters:
  mariadb:
    image: mariadb:10.11
    nodes: 3
    memory_mib: 4096
    disk:
      size: 100Gi
supervisor_disk:
  size: 2Gi
routers: 2
node_local: true
self_signed_tls: true
istio_annotation: true
applications:
- default/*
renew_certificates: false
secrets: folder
sidecar: native
