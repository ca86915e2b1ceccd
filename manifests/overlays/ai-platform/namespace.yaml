# Written by `quorate manifests`; change quorate.yaml and run it again.
apiVersion: v1
kind: Namespace
metadata:
  labels:
    app.kubernetes.io/part-of: quorate
    istio-injection: disabled
    pod-security.kubernetes.io/enforce: restricted
  name: quorate
