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
  - config/mariadb-0.yaml
  - config/mariadb-1.yaml
  - config/mariadb-2.yaml
  name: quorate-mariadb
generatorOptions:
  disableNameSuffixHash: true
  labels:
    app.kubernetes.io/name: quorate
    app.kubernetes.io/part-of: quorate
kind: Kustomization
namespace: quorate
resources:
- namespace.yaml
- supervisors.yaml
- mariadb.yaml
secretGenerator: []
# From the answers 07d3dfdb.
