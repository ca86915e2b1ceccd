# What the cluster has before the install. Only Triton runs; the add-ons are objects without pods.
apiVersion: node.k8s.io/v1
kind: RuntimeClass
metadata: {name: nvidia, labels: {owner: site}}
handler: nvidia
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: nvidia-device-plugin, namespace: kube-system, labels: {owner: site}}
spec:
  selector: {matchLabels: {app: nvidia-device-plugin}}
  template:
    metadata: {labels: {app: nvidia-device-plugin}}
    spec:
      nodeSelector: {runs: nowhere}
      containers: [{name: main, image: "nvcr.io/nvidia/k8s-device-plugin:v0.14.0"}]
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: logs, namespace: kube-system, labels: {owner: site}}
spec:
  selector: {matchLabels: {app: logs}}
  template:
    metadata: {labels: {app: logs}}
    spec:
      nodeSelector: {runs: nowhere}
      containers: [{name: main, image: "cr.fluentbit.io/fluent/fluent-bit:2.1"}]
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: kube-flannel-ds, namespace: kube-system, labels: {owner: site}}
spec:
  selector: {matchLabels: {app: kube-flannel-ds}}
  template:
    metadata: {labels: {app: kube-flannel-ds}}
    spec:
      nodeSelector: {runs: nowhere}
      containers: [{name: main, image: "docker.io/flannel/flannel:v0.22.0"}]
---
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata: {name: v1beta1.metrics.k8s.io, labels: {owner: site}}
spec: {group: metrics.k8s.io, version: v1beta1, groupPriorityMinimum: 100, versionPriority: 100}
---
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: {name: site, namespace: metallb-system, labels: {owner: site}}
spec: {addresses: [10.0.0.240-10.0.0.255]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: old-triton, namespace: ai-platform}
spec:
  replicas: 2
  selector: {matchLabels: {app: old-triton}}
  template:
    metadata: {labels: {app: old-triton}}
    spec:
      runtimeClassName: nvidia
      containers:
      - name: server
        image: localhost/tritonserver:pymysql
        command: [tritonserver, --model-repository=/models, "--cache-config=local,size=1048576"]
        resources: {limits: {nvidia.com/gpu: 1}, requests: {cpu: 250m}}
        readinessProbe: {httpGet: {path: /v2/health/ready, port: 8000}, periodSeconds: 5, timeoutSeconds: 10}
        lifecycle: {preStop: {exec: {command: [sleep, "10"]}}}
        volumeMounts: [{name: models, mountPath: /models, readOnly: true}]
      volumes: [{name: models, hostPath: {path: REPOSITORY}}]
---
apiVersion: v1
kind: Service
metadata: {name: old-triton, namespace: ai-platform}
spec:
  selector: {app: old-triton}
  ports: [{name: http, port: 8000}]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: old-triton, namespace: ai-platform}
spec:
  ingressClassName: traefik
  rules:
  - http:
      paths: [{path: /, pathType: Prefix, backend: {service: {name: old-triton, port: {name: http}}}}]
