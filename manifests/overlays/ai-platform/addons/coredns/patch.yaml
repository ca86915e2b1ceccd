# Written by `quorate manifests`; change quorate.yaml and run it again.
spec:
  replicas: 0
