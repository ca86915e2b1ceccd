# Written by `quorate manifests`; change quorate.yaml and run it again.
apiVersion: kustomize.config.k8s.io/v1beta1
configMapGenerator:
- files:
  - config/supervisor-0.yaml
  - config/supervisor-1.yaml
  - config/supervisor-2.yaml
  name: quorate-supervisors
- files:
  - quorate.yaml
  - quorate.lock
  name: quorate-answers
- files:
  - redis.conf=config/redis.conf
  name: quorate-redis
- files:
  - config/mariadb-0.yaml
  - config/mariadb-1.yaml
  - config/mariadb-2.yaml
  name: quorate-mariadb
- files:
  - config/backup.mariadb.yaml
  - quorate.yaml
  - quorate.lock
  - config/backup.yaml
  name: quorate-backup
generatorOptions:
  disableNameSuffixHash: true
  labels:
    app.kubernetes.io/name: quorate
    app.kubernetes.io/part-of: quorate
kind: Kustomization
resources:
- namespace.yaml
- supervisors.yaml
- mariadb.yaml
- redis.yaml
- seaweedfs.yaml
- backup.yaml
- platform/namespaces.yaml
- platform/bootstrap.yaml
- platform/registry.yaml
- platform/triton.yaml
- platform/monitoring.yaml
secretGenerator: []
transformers:
- |
  apiVersion: builtin
  kind: NamespaceTransformer
  metadata:
    name: tier
    namespace: quorate
  unsetOnly: true
# From the answers 80e238c1.
