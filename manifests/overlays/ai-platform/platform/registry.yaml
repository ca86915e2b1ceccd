# Written by `quorate manifests`; change quorate.yaml and run it again.
apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/name: model-registry
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: registry
  name: model-registry
  namespace: ai-platform
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/name: model-registry
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: registry
  name: model-registry
  namespace: ai-platform
spec:
  ports:
  - name: http
    port: 7020
  selector:
    app.kubernetes.io/name: model-registry
    app.kubernetes.io/part-of: quorate
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/name: model-registry-pods
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: registry
  name: model-registry-pods
  namespace: ai-platform
spec:
  clusterIP: None
  ports:
  - name: http
    port: 7020
  selector:
    app.kubernetes.io/name: model-registry
    app.kubernetes.io/part-of: quorate
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/name: model-registry
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: registry
  name: model-registry
  namespace: ai-platform
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: model-registry
      app.kubernetes.io/part-of: quorate
  unhealthyPodEvictionPolicy: AlwaysAllow
---
apiVersion: v1
data:
  config.yaml: |
    {
      "listen": "0.0.0.0:7020",
      "mariadb": {
        "database": "model_registry",
        "password_file": "/etc/quorate/secrets/password",
        "user": "model_registry"
      },
      "s3": {
        "access_key": "model-registry",
        "access_key_file": "/etc/quorate/secrets/s3.id",
        "bucket": "model-registry",
        "endpoint": "http://127.0.0.1:8333",
        "secret_key_file": "/etc/quorate/secrets/s3"
      },
      "status_url": "https://supervisor-0.supervisors.quorate.svc.cluster.local:7003",
      "tokens": [
        {
          "name": "operator",
          "role": "operator",
          "token_file": "/etc/quorate/secrets/token"
        },
        {
          "name": "syncer",
          "role": "syncer",
          "token_file": "/etc/quorate/secrets/syncer"
        },
        {
          "name": "operator",
          "role": "operator",
          "token_file": "/etc/quorate/secrets/token.other"
        },
        {
          "name": "syncer",
          "role": "syncer",
          "token_file": "/etc/quorate/secrets/syncer.other"
        }
      ]
    }
kind: ConfigMap
metadata:
  labels:
    app.kubernetes.io/name: model-registry
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: registry
  name: model-registry
  namespace: ai-platform
---
apiVersion: apps/v1
kind: Deployment
metadata:
  labels:
    app.kubernetes.io/name: model-registry
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: registry
  name: model-registry
  namespace: ai-platform
spec:
  progressDeadlineSeconds: 3600
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: model-registry
      app.kubernetes.io/part-of: quorate
  strategy:
    rollingUpdate:
      maxSurge: 0
      maxUnavailable: 1
    type: RollingUpdate
  template:
    metadata:
      annotations:
        kubectl.kubernetes.io/default-container: registry
        quorate.io/settings: 69d3a7b6
        traffic.sidecar.istio.io/excludeOutboundPorts: 3306,6379,7002,7003,8334,8888
      labels:
        app.kubernetes.io/component: model-registry
        app.kubernetes.io/name: model-registry
        app.kubernetes.io/part-of: quorate
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: model-registry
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
        - model
        - serve
        - --config
        - /etc/quorate/config/config.yaml
        - --log-format
        - json
        env:
        - name: QUORATE_OTLP_ENDPOINT
          value: http://quorate-jaeger.quorate.svc:4318
        - name: OTEL_SERVICE_NAME
          value: quorate-registry
        - name: QUORATE_REGISTRY
          value: http://127.0.0.1:7020
        - name: QUORATE_TOKEN_FILE
          value: /etc/quorate/secrets/token
        image: localhost/quorate:0.4.0
        lifecycle:
          preStop:
            exec:
              command:
              - /quorate
              - sidecar
              - await-service
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /healthz
            port: registry
          periodSeconds: 10
          timeoutSeconds: 5
        name: registry
        ports:
        - containerPort: 7020
          name: registry
        readinessProbe:
          failureThreshold: 2
          httpGet:
            path: /readyz
            port: registry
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
      enableServiceLinks: false
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: model-registry
      tolerations:
      - effect: NoSchedule
        key: nvidia.com/gpu
        operator: Exists
      volumes:
      - configMap:
          name: model-registry
        name: config
      - name: secrets
        secret:
          defaultMode: 288
          secretName: model-registry
      - name: quorate
        secret:
          secretName: quorate-sidecar-mariadb
      - emptyDir:
          medium: Memory
          sizeLimit: 8Mi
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
