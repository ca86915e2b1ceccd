# A tier from your own Git server. The folder must have `secrets: cluster`, as manifests/overlays/three-node has: nothing secret is in Git then.
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata: {name: quorate, namespace: argocd}
spec:
  project: default
  source:
    repoURL: https://git.example.internal/platform.git
    targetRevision: HEAD
    # Argo CD builds it with Kustomize. Do not set `kustomize.namespace`: a platform has two namespaces.
    path: my-tier
  destination: {server: "https://kubernetes.default.svc", namespace: quorate}
  syncPolicy:
    # No pruning and no finalizer: a mistake in Git must not delete a database.
    automated: {selfHeal: true}
