# Written by `quorate manifests`; change quorate.yaml and run it again.
spec:
  internalTrafficPolicy: Local
  publishNotReadyAddresses: true
  selector:
    quorate.io/serving: "true"
