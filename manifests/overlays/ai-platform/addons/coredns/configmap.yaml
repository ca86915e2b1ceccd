# Written by `quorate manifests`; change quorate.yaml and run it again.
apiVersion: v1
data:
  Corefile: |
    cluster.local in-addr.arpa ip6.arpa {
        errors
        prometheus :9153
        ready
        loadbalance
        kubernetes cluster.local in-addr.arpa ip6.arpa {
            pods insecure
        }
    }
    . {
        errors
        prometheus :9153
        reload
        health {
            lameduck 5s
        }
        template ANY ANY {
            rcode NXDOMAIN
        }
    }
kind: ConfigMap
metadata:
  labels:
    app.kubernetes.io/name: quorate-coredns
    app.kubernetes.io/part-of: quorate
  name: quorate-coredns
  namespace: kube-system
