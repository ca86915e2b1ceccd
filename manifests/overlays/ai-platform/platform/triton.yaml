# Written by `quorate manifests`; change quorate.yaml and run it again.
apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  annotations:
    quorate.io/own-s3-accounts: "true"
  labels:
    app.kubernetes.io/name: triton
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: triton
  name: triton
  namespace: ai-platform
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    traefik.ingress.kubernetes.io/service.nativelb: "true"
  labels:
    app.kubernetes.io/name: triton
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: triton
  name: triton
  namespace: ai-platform
spec:
  internalTrafficPolicy: Local
  ports:
  - name: http
    port: 8000
  - name: grpc
    port: 8001
  - name: metrics
    port: 8002
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: inference-route
    app.kubernetes.io/part-of: quorate
    quorate.io/serving: "true"
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/name: inference-pods
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: triton
  name: inference-pods
  namespace: ai-platform
spec:
  clusterIP: None
  ports:
  - name: http
    port: 8000
  - name: grpc
    port: 8001
  - name: metrics
    port: 8002
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: triton-default
    app.kubernetes.io/part-of: quorate
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  annotations:
    nginx.ingress.kubernetes.io/proxy-body-size: 64m
    nginx.ingress.kubernetes.io/proxy-read-timeout: "600"
    nginx.ingress.kubernetes.io/service-upstream: "true"
    nginx.ingress.kubernetes.io/use-regex: "true"
    nginx.org/client-max-body-size: 64m
    nginx.org/path-regex: case_sensitive
    nginx.org/proxy-read-timeout: 600s
    nginx.org/use-cluster-ip: "true"
    traefik.ingress.kubernetes.io/router.pathmatcher: PathRegexp
  labels:
    app.kubernetes.io/name: triton
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: triton
  name: triton
  namespace: ai-platform
spec:
  ingressClassName: nginx
  rules:
  - http:
      paths:
      - backend:
          service:
            name: triton
            port:
              name: http
        path: >-
          /v2/(health/(live|ready)|models/[A-Za-z0-9_.-]+(/versions/[0-9]+)?(/(infer|generate|generate_stream|ready))?)$
        pathType: ImplementationSpecific
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/name: triton-default
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: triton
  name: triton-default
  namespace: ai-platform
spec:
  ports:
  - name: http
    port: 8000
  - name: grpc
    port: 8001
  - name: metrics
    port: 8002
  selector:
    app.kubernetes.io/name: triton-default
    app.kubernetes.io/part-of: quorate
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/name: triton-default
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: triton
  name: triton-default
  namespace: ai-platform
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: triton-default
      app.kubernetes.io/part-of: quorate
  unhealthyPodEvictionPolicy: AlwaysAllow
---
apiVersion: v1
data:
  config.yaml: |
    {
      "directory": "/models",
      "listen": "0.0.0.0:8003",
      "min_free_percent": 15,
      "pool": "default",
      "registry": [
        "http://model-registry.ai-platform.svc.cluster.local:7020",
        "http://model-registry-pods.ai-platform.svc.cluster.local:7020"
      ],
      "token_file": "/etc/quorate/secrets/syncer"
    }
kind: ConfigMap
metadata:
  labels:
    app.kubernetes.io/name: triton-default
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: triton
  name: triton-default
  namespace: ai-platform
---
apiVersion: apps/v1
kind: Deployment
metadata:
  labels:
    app.kubernetes.io/name: triton-default
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: triton
  name: triton-default
  namespace: ai-platform
spec:
  minReadySeconds: 3
  progressDeadlineSeconds: 3600
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: triton-default
      app.kubernetes.io/part-of: quorate
  strategy:
    rollingUpdate:
      maxSurge: 0
      maxUnavailable: 1
    type: RollingUpdate
  template:
    metadata:
      annotations:
        kubectl.kubernetes.io/default-container: triton
        quorate.io/settings: e4dc754b
        traffic.sidecar.istio.io/excludeOutboundPorts: 3306,6379,7002,7003,8334,8888
      labels:
        app.kubernetes.io/component: triton
        app.kubernetes.io/name: triton-default
        app.kubernetes.io/part-of: quorate
        quorate.io/pool: default
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: triton-default
                  app.kubernetes.io/part-of: quorate
              topologyKey: kubernetes.io/hostname
            weight: 100
      automountServiceAccountToken: false
      containers:
      - args:
        - route
        - --config
        - /etc/quorate/router.yaml
        - --log-format
        - json
        env:
        - name: QUORATE_HOST
          valueFrom:
            fieldRef:
              fieldPath: spec.nodeName
        image: localhost/quorate:0.4.0
        lifecycle:
          postStart:
            exec:
              command:
              - /quorate
              - sidecar
              - await-router
          preStop:
            exec:
              command:
              - /quorate
              - sidecar
              - await-application
        name: quorate
        ports:
        - containerPort: 9105
          name: quorate-admin
        resources:
          limits:
            memory: 256Mi
          requests:
            cpu: 20m
            memory: 32Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
          runAsNonRoot: true
          runAsUser: 65532
          seccompProfile:
            type: RuntimeDefault
        startupProbe:
          failureThreshold: 300
          httpGet:
            path: /healthz
            port: quorate-admin
            scheme: HTTP
          periodSeconds: 1
          timeoutSeconds: 3
        volumeMounts:
        - mountPath: /etc/quorate
          name: quorate
          readOnly: true
        - mountPath: /run/quorate
          name: quorate-run
        - mountPath: /var/run/secrets/quorate
          name: quorate-token
          readOnly: true
        - mountPath: /var/spool/quorate
          name: quorate-spool
      - args:
        - --model-repository=/models
        - --model-control-mode=explicit
        - --strict-readiness=false
        - --cache-config=local,size=268435456
        command:
        - sh
        - -c
        - python3 -c "$0" && exec "$@"
        - |
          """Fails unless CUDA finds a GPU. Triton would start without one, and run its models on CPUs."""

          import contextlib
          import ctypes
          import sys


          def problem() -> str:
              for suffix in ("", ".13", ".12", ".11.0"):
                  with contextlib.suppress(OSError):
                      cuda, count = ctypes.CDLL("libcudart.so" + suffix), ctypes.c_int()
                      status = cuda.cudaGetDeviceCount(ctypes.byref(count))
                      cuda.cudaGetErrorString.restype = ctypes.c_char_p
                      return "" if status == 0 and count.value else str(cuda.cudaGetErrorString(status).decode())
              return "the image has no CUDA runtime"


          if reason := problem():
              message = f"no usable GPU: {reason}. Check runtime_class and the NVIDIA driver; see docs/triton.md"
              with contextlib.suppress(OSError), open("/dev/termination-log", "r+") as log:
                  log.write(message)
              sys.exit(message)
        - tritonserver
        env:
        - name: AWS_EC2_METADATA_DISABLED
          value: "true"
        - name: GRPC_DNS_RESOLVER
          value: native
        - name: HOME
          value: /tmp
        - name: ORT_DISABLE_TELEMETRY
          value: "1"
        image: nvcr.io/nvidia/tritonserver:24.10-py3
        lifecycle:
          preStop:
            exec:
              command:
              - sleep
              - "5"
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /v2/health/live
            port: http
          periodSeconds: 10
          timeoutSeconds: 5
        name: triton
        ports:
        - containerPort: 8000
          name: http
        - containerPort: 8001
          name: grpc
        - containerPort: 8002
          name: metrics
        readinessProbe:
          failureThreshold: 3
          httpGet:
            path: /v2/health/ready
            port: http
          periodSeconds: 3
          timeoutSeconds: 5
        resources:
          limits:
            nvidia.com/gpu: "1"
          requests:
            cpu: 250m
            ephemeral-storage: 45Gi
            memory: 2Gi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 900
          periodSeconds: 2
          tcpSocket:
            port: http
        volumeMounts:
        - mountPath: /tmp
          name: tmp
        - mountPath: /dev/shm
          name: shm
        - mountPath: /models
          name: models
          readOnly: true
      - args:
        - model
        - sync
        - --config
        - /etc/quorate/config/config.yaml
        - --log-format
        - json
        env:
        - name: QUORATE_OTLP_ENDPOINT
          value: http://quorate-jaeger.quorate.svc:4318
        - name: OTEL_SERVICE_NAME
          value: quorate-syncer
        - name: QUORATE_POD
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: QUORATE_HOST
          valueFrom:
            fieldRef:
              fieldPath: spec.nodeName
        image: localhost/quorate:0.4.0
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /healthz
            port: syncer
          periodSeconds: 10
          timeoutSeconds: 5
        name: syncer
        ports:
        - containerPort: 8003
          name: syncer
        readinessProbe:
          failureThreshold: 2
          httpGet:
            path: /readyz
            port: syncer
          periodSeconds: 2
          timeoutSeconds: 5
        resources:
          limits:
            memory: 256Mi
          requests:
            cpu: 20m
            memory: 64Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        volumeMounts:
        - mountPath: /etc/quorate/config
          name: config
        - mountPath: /etc/quorate/secrets
          name: secrets
        - mountPath: /models
          name: models
      enableServiceLinks: false
      nodeSelector:
        accelerator: nvidia
      runtimeClassName: nvidia
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: triton
      terminationGracePeriodSeconds: 45
      tolerations:
      - effect: NoSchedule
        key: nvidia.com/gpu
        operator: Exists
      volumes:
      - emptyDir: {}
        name: tmp
      - emptyDir:
          medium: Memory
          sizeLimit: 1024Mi
        name: shm
      - emptyDir: {}
        name: models
      - configMap:
          name: triton-default
        name: config
      - name: secrets
        secret:
          defaultMode: 288
          secretName: triton
      - name: quorate
        secret:
          secretName: quorate-sidecar-mariadb
      - emptyDir: {}
        name: quorate-run
      - name: quorate-token
        projected:
          sources:
          - serviceAccountToken:
              audience: quorate
              expirationSeconds: 3600
              path: token
      - emptyDir:
          sizeLimit: 2Gi
        name: quorate-spool
---
apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/name: inference-route
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: triton
  name: inference-route
  namespace: ai-platform
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  labels:
    app.kubernetes.io/name: inference-route
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: triton
  name: inference-route
  namespace: ai-platform
rules:
- apiGroups:
  - ""
  resources:
  - pods
  verbs:
  - list
  - patch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  labels:
    app.kubernetes.io/name: inference-route
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: triton
  name: inference-route
  namespace: ai-platform
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: inference-route
subjects:
- kind: ServiceAccount
  name: inference-route
  namespace: ai-platform
---
apiVersion: v1
data:
  config.yaml: |
    {
      "cluster": "mariadb",
      "enrolment": {
        "api": [
          "https://supervisor-0.supervisors.quorate.svc.cluster.local:7003",
          "https://supervisor-1.supervisors.quorate.svc.cluster.local:7003",
          "https://supervisor-2.supervisors.quorate.svc.cluster.local:7003"
        ],
        "token_file": "/var/run/secrets/quorate/token"
      },
      "inference": {
        "buffer_mib": 64,
        "grpc": "0.0.0.0:8001",
        "http": "0.0.0.0:8000",
        "metrics": "0.0.0.0:8002",
        "servers": [
          {
            "grpc": 8001,
            "host": "inference-pods.ai-platform.svc.cluster.local.",
            "http": 8000,
            "metrics": 8002,
            "syncer": 8003
          }
        ],
        "wait_ms": 30000
      },
      "limits": {
        "drain_ms": 60000
      },
      "listen": {
        "admin": "0.0.0.0:9105"
      },
      "mariadb": false,
      "state_file": "/run/quorate/routes.json",
      "supervisors": {
        "supervisor-0": "supervisor-0.supervisors.quorate.svc.cluster.local:7002",
        "supervisor-1": "supervisor-1.supervisors.quorate.svc.cluster.local:7002",
        "supervisor-2": "supervisor-2.supervisors.quorate.svc.cluster.local:7002"
      },
      "tls": {
        "ca": "/etc/quorate/ca.crt",
        "cert": "/run/quorate/router.crt",
        "key": "/run/quorate/router.key"
      }
    }
kind: ConfigMap
metadata:
  labels:
    app.kubernetes.io/name: inference-route
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: triton
  name: inference-route
  namespace: ai-platform
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  labels:
    app.kubernetes.io/name: inference-route
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: triton
  name: inference-route
  namespace: ai-platform
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: inference-route
      app.kubernetes.io/part-of: quorate
  template:
    metadata:
      annotations:
        quorate.io/settings: 81e3b02a
      labels:
        app.kubernetes.io/name: inference-route
        app.kubernetes.io/part-of: quorate
        sidecar.istio.io/inject: "false"
    spec:
      automountServiceAccountToken: true
      containers:
      - args:
        - route
        - --config
        - /etc/quorate/config.yaml
        - --log-format
        - json
        env:
        - name: QUORATE_HOST
          valueFrom:
            fieldRef:
              fieldPath: spec.nodeName
        - name: QUORATE_POD
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: QUORATE_POD_NAMESPACE
          valueFrom:
            fieldRef:
              fieldPath: metadata.namespace
        - name: QUORATE_SERVING
          valueFrom:
            fieldRef:
              fieldPath: metadata.labels['quorate.io/serving']
        image: localhost/quorate:0.4.0
        lifecycle:
          postStart:
            exec:
              command:
              - /quorate
              - sidecar
              - join-service
          preStop:
            exec:
              command:
              - /quorate
              - sidecar
              - leave-service
        livenessProbe:
          failureThreshold: 3
          httpGet:
            path: /healthz
            port: quorate-admin
          periodSeconds: 5
          terminationGracePeriodSeconds: 1
          timeoutSeconds: 5
        name: quorate
        ports:
        - containerPort: 9105
          name: quorate-admin
        resources:
          limits:
            memory: 512Mi
          requests:
            cpu: 100m
            memory: 64Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        volumeMounts:
        - mountPath: /etc/quorate
          name: config
        - mountPath: /var/run/secrets/quorate
          name: token
        - mountPath: /run/quorate
          name: state
      enableServiceLinks: false
      priorityClassName: system-node-critical
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: inference-route
      terminationGracePeriodSeconds: 105
      tolerations:
      - operator: Exists
      volumes:
      - name: config
        projected:
          sources:
          - configMap:
              name: inference-route
          - secret:
              items:
              - key: ca.crt
                path: ca.crt
              name: quorate-sidecar-mariadb
          - secret:
              items:
              - key: rotations.json
                path: rotations.json
              name: quorate-sidecar-mariadb
              optional: true
      - name: token
        projected:
          sources:
          - serviceAccountToken:
              audience: quorate
              expirationSeconds: 3600
              path: token
      - emptyDir: {}
        name: state
  updateStrategy:
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
    type: RollingUpdate
