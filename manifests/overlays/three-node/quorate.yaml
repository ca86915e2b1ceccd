# Three supervisors, three MariaDB pods and a router on each node, on the cluster's default storage class: `kubectl apply -k` this folder.
# For anything else copy it, change this file (docs/kubernetes.md has all fields), and run `quorate manifests` on the copy.
secrets: cluster
applications: [default/*, apps/*]
