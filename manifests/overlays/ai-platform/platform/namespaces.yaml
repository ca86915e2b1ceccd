# Written by `quorate manifests`; change quorate.yaml and run it again.
apiVersion: v1
kind: Namespace
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    helm.sh/resource-policy: keep
  labels:
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: namespaces
  name: ai-platform
