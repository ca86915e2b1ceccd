# Written by `quorate manifests`; change quorate.yaml and run it again.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- objects.yaml
