apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- path: patch.yaml
  target:
    kind: Deployment
    labelSelector: quorate.io/sidecar=mariadb
- path: patch.yaml
  target:
    kind: StatefulSet
    labelSelector: quorate.io/sidecar=mariadb
- path: patch.yaml
  target:
    kind: DaemonSet
    labelSelector: quorate.io/sidecar=mariadb
