apiVersion: apps/v1
kind: Deployment
metadata: {name: triton, labels: {quorate.io/sidecar: mariadb}}
spec:
  replicas: 2
  # No GPU is spare for one more pod.
  strategy: {rollingUpdate: {maxSurge: 0, maxUnavailable: 1}}
  selector: {matchLabels: {app: triton}}
  template:
    metadata: {labels: {app: triton}}
    spec:
      runtimeClassName: nvidia
      tolerations: [{key: nvidia.com/gpu, operator: Exists, effect: NoSchedule}]
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: triton}}}
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext: {runAsNonRoot: true, runAsUser: 1000, seccompProfile: {type: RuntimeDefault}}
      containers:
      - name: triton
        # nvcr.io/nvidia/tritonserver:24.10-py3, with `pip install PyMySQL`.
        image: localhost/tritonserver:pymysql
        command: [tritonserver, --model-repository=/models]
        # Otherwise the AWS SDK in Triton calls the cloud metadata address.
        env: [{name: AWS_EC2_METADATA_DISABLED, value: "true"}]
        ports: [{name: http, containerPort: 8000}, {name: grpc, containerPort: 8001}, {name: metrics, containerPort: 8002}]
        # Half an hour for the models.
        startupProbe: {httpGet: {path: /v2/health/ready, port: http}, periodSeconds: 2, failureThreshold: 900, timeoutSeconds: 5}
        livenessProbe: {httpGet: {path: /v2/health/live, port: http}, periodSeconds: 10, failureThreshold: 6, timeoutSeconds: 5}
        # The model's own: the server says that it is ready without any model, and that it is not while it loads another.
        readinessProbe: {httpGet: {path: /v2/models/scale/ready, port: http}, periodSeconds: 5, failureThreshold: 3, timeoutSeconds: 5}
        resources: {requests: {cpu: 250m, memory: 2Gi}, limits: {nvidia.com/gpu: 1}}
        securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
        volumeMounts:
        - {name: model, mountPath: /models/scale}
        - {name: database, mountPath: /etc/database}
        - {name: shm, mountPath: /dev/shm}
        - {name: tmp, mountPath: /tmp}
      volumes:
      - {name: model, configMap: {name: triton, items: [{key: config.pbtxt, path: config.pbtxt}, {key: model.py, path: 1/model.py}]}}
      - {name: database, secret: {secretName: database}}
      # Python models get their tensors through it; the usual 64 MiB are too few.
      - {name: shm, emptyDir: {medium: Memory, sizeLimit: 1Gi}}
      - {name: tmp, emptyDir: {}}
---
apiVersion: v1
kind: Service
metadata: {name: triton}
spec:
  selector: {app: triton}
  ports: [{name: http, port: 8000}, {name: grpc, port: 8001}, {name: metrics, port: 8002}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: triton}
spec: {maxUnavailable: 1, selector: {matchLabels: {app: triton}}}
