apiVersion: apps/v1
kind: Deployment
# This label is all that the sidecar needs.
metadata: {name: registry, labels: {quorate.io/sidecar: mariadb}}
spec:
  replicas: 2
  selector: {matchLabels: {app: registry}}
  template:
    metadata: {labels: {app: registry}}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext: {runAsNonRoot: true, runAsUser: 1000, seccompProfile: {type: RuntimeDefault}}
      topologySpreadConstraints:
      - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: DoNotSchedule, nodeTaintsPolicy: Honor, labelSelector: {matchLabels: {app: registry}}}
      containers:
      - name: registry
        # python:3-slim, with `pip install PyMySQL`.
        image: localhost/python:pymysql
        command: [python3, /app/registry.py]
        ports: [{name: http, containerPort: 8080}]
        # Not the database: a failover would take all pods out of the Service at once.
        readinessProbe: {tcpSocket: {port: http}, periodSeconds: 2}
        resources: {requests: {cpu: 20m, memory: 64Mi}, limits: {memory: 128Mi}}
        securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
        volumeMounts: [{name: app, mountPath: /app}, {name: database, mountPath: /etc/database}]
      volumes:
      - {name: app, configMap: {name: registry}}
      - {name: database, secret: {secretName: database}}
---
apiVersion: v1
kind: Service
metadata: {name: registry}
spec:
  selector: {app: registry}
  ports: [{name: http, port: 8080}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: registry}
spec: {maxUnavailable: 1, selector: {matchLabels: {app: registry}}}
