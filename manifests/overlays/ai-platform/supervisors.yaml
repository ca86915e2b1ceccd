# Written by `quorate manifests`; change quorate.yaml and run it again.
apiVersion: scheduling.k8s.io/v1
description: Supervisors and databases, which applications depend on
kind: PriorityClass
metadata:
  labels:
    app.kubernetes.io/name: supervisor
    app.kubernetes.io/part-of: quorate
  name: quorate-data
value: 1000000
---
apiVersion: v1
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/name: supervisor
    app.kubernetes.io/part-of: quorate
  name: quorate-supervisor
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  labels:
    app.kubernetes.io/name: quorate-supervisor
    app.kubernetes.io/part-of: quorate
  name: quorate-supervisor
rules:
- apiGroups:
  - ""
  resources:
  - pods
  verbs:
  - list
  - patch
- apiGroups:
  - ""
  resources:
  - pods/status
  verbs:
  - patch
- apiGroups:
  - ""
  resources:
  - events
  verbs:
  - create
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  labels:
    app.kubernetes.io/name: quorate-supervisor
    app.kubernetes.io/part-of: quorate
  name: quorate-supervisor
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: quorate-supervisor
subjects:
- kind: ServiceAccount
  name: quorate-supervisor
  namespace: quorate
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  labels:
    app.kubernetes.io/name: quorate-supervisor
    app.kubernetes.io/part-of: quorate
  name: quorate-supervisor-quorate
rules:
- apiGroups:
  - authentication.k8s.io
  resources:
  - tokenreviews
  verbs:
  - create
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  labels:
    app.kubernetes.io/name: quorate-supervisor
    app.kubernetes.io/part-of: quorate
  name: quorate-supervisor-quorate
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: quorate-supervisor-quorate
subjects:
- kind: ServiceAccount
  name: quorate-supervisor
  namespace: quorate
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/name: supervisor
    app.kubernetes.io/part-of: quorate
  name: supervisors
spec:
  clusterIP: None
  ports:
  - name: raft
    port: 7001
    targetPort: raft
  - name: link
    port: 7002
    targetPort: link
  - name: api
    port: 7003
    targetPort: api
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: supervisor
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/name: supervisor
    app.kubernetes.io/part-of: quorate
  name: quorate-api
spec:
  ports:
  - name: api
    port: 7003
    targetPort: api
  selector:
    app.kubernetes.io/name: supervisor
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/name: supervisor
    app.kubernetes.io/part-of: quorate
  name: supervisor
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: supervisor
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/name: supervisor
    app.kubernetes.io/part-of: quorate
  name: supervisor
spec:
  ingress:
  - ports:
    - port: raft
      protocol: TCP
    - port: link
      protocol: TCP
    - port: api
      protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/name: supervisor
  policyTypes:
  - Ingress
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  labels:
    app.kubernetes.io/name: supervisor
    app.kubernetes.io/part-of: quorate
  name: supervisor
spec:
  minReadySeconds: 5
  podManagementPolicy: Parallel
  replicas: 3
  selector:
    matchLabels:
      app.kubernetes.io/name: supervisor
  serviceName: supervisors
  template:
    metadata:
      annotations:
        quorate.io/settings: 6a286d73
      labels:
        app.kubernetes.io/name: supervisor
        app.kubernetes.io/part-of: quorate
    spec:
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app.kubernetes.io/name: supervisor
            topologyKey: kubernetes.io/hostname
      containers:
      - args:
        - supervise
        - --config
        - /etc/quorate/config/$(POD_NAME).yaml
        - --log-format
        - json
        env:
        - name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: QUORATE_HOST
          valueFrom:
            fieldRef:
              fieldPath: spec.nodeName
        - name: QUORATE_API
          value: >-
            https://supervisor-0.supervisors.quorate.svc.cluster.local:7003,https://supervisor-1.supervisors.quorate.svc.cluster.local:7003,https://supervisor-2.supervisors.quorate.svc.cluster.local:7003
        - name: QUORATE_CA
          value: /etc/quorate/secrets/ca.crt
        - name: QUORATE_TOKEN_FILE
          value: /etc/quorate/secrets/token
        - name: QUORATE_SEAWEEDFS_MASTER
          value: >-
            seaweedfs-master-0.seaweedfs-master.quorate.svc.cluster.local:9333,seaweedfs-master-1.seaweedfs-master.quorate.svc.cluster.local:9333,seaweedfs-master-2.seaweedfs-master.quorate.svc.cluster.local:9333
        - name: QUORATE_SEAWEEDFS_CACERT
          value: /etc/quorate/secrets/ca.crt
        - name: QUORATE_SEAWEEDFS_CERT
          value: /etc/quorate/secrets/$(POD_NAME).crt
        - name: QUORATE_SEAWEEDFS_KEY
          value: /etc/quorate/secrets/$(POD_NAME).key
        - name: QUORATE_SEAWEEDFS_TLS_NAME
          value: seaweedfs.quorate
        - name: QUORATE_OTLP_ENDPOINT
          value: http://quorate-jaeger.quorate.svc:4318
        - name: OTEL_SERVICE_NAME
          value: quorate-supervisor
        image: localhost/quorate:0.4.0
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /healthz
            port: api
            scheme: HTTPS
          periodSeconds: 10
          timeoutSeconds: 3
        name: supervisor
        ports:
        - containerPort: 7001
          name: raft
        - containerPort: 7002
          name: link
        - containerPort: 7003
          name: api
        readinessProbe:
          failureThreshold: 3
          httpGet:
            path: /readyz
            port: api
            scheme: HTTPS
          periodSeconds: 5
          timeoutSeconds: 3
        resources:
          limits:
            memory: 512Mi
          requests:
            cpu: 100m
            memory: 128Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 150
          httpGet:
            path: /healthz
            port: api
            scheme: HTTPS
          periodSeconds: 2
          timeoutSeconds: 3
        volumeMounts:
        - mountPath: /var/lib/quorate
          name: data
        - mountPath: /etc/quorate/config
          name: config
          readOnly: true
        - mountPath: /etc/quorate/secrets
          name: secrets
          readOnly: true
      enableServiceLinks: false
      priorityClassName: quorate-data
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: quorate-supervisor
      terminationGracePeriodSeconds: 30
      tolerations:
      - effect: NoExecute
        key: node.kubernetes.io/not-ready
        operator: Exists
      - effect: NoExecute
        key: node.kubernetes.io/unreachable
        operator: Exists
      - effect: NoSchedule
        key: nvidia.com/gpu
        operator: Exists
      volumes:
      - configMap:
          name: quorate-supervisors
        name: config
      - name: secrets
        secret:
          defaultMode: 288
          secretName: quorate-supervisors
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 2Gi
---
apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/name: quorate-router
    app.kubernetes.io/part-of: quorate
  name: quorate-router
---
apiVersion: v1
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/name: quorate-secrets
    app.kubernetes.io/part-of: quorate
  name: quorate-secrets
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  labels:
    app.kubernetes.io/name: quorate-secrets
    app.kubernetes.io/part-of: quorate
  name: quorate-secrets
rules:
- apiGroups:
  - ""
  resourceNames:
  - quorate-supervisors
  - quorate-redis
  - quorate-seaweedfs
  - quorate-seaweedfs-tls
  - quorate-mariadb
  - quorate-sidecar-mariadb
  - quorate-router-mariadb
  - quorate-backup
  - quorate-model-registry
  - quorate-root
  resources:
  - secrets
  verbs:
  - get
  - update
- apiGroups:
  - ""
  resources:
  - secrets
  verbs:
  - create
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  labels:
    app.kubernetes.io/name: quorate-secrets
    app.kubernetes.io/part-of: quorate
  name: quorate-secrets
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: quorate-secrets
subjects:
- kind: ServiceAccount
  name: quorate-secrets
  namespace: quorate
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  labels:
    app.kubernetes.io/name: quorate-secrets
    app.kubernetes.io/part-of: quorate
  name: quorate-secrets
  namespace: ai-platform
rules:
- apiGroups:
  - ""
  resourceNames:
  - quorate-sidecar-mariadb
  - model-registry
  - triton
  resources:
  - secrets
  verbs:
  - get
  - update
- apiGroups:
  - ""
  resources:
  - secrets
  verbs:
  - create
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  labels:
    app.kubernetes.io/name: quorate-secrets
    app.kubernetes.io/part-of: quorate
  name: quorate-secrets
  namespace: ai-platform
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: quorate-secrets
subjects:
- kind: ServiceAccount
  name: quorate-secrets
  namespace: quorate
---
apiVersion: batch/v1
kind: Job
metadata:
  annotations:
    argocd.argoproj.io/hook: Sync
  labels:
    app.kubernetes.io/name: quorate-secrets
    app.kubernetes.io/part-of: quorate
  name: quorate-secrets-66d95378
spec:
  backoffLimit: 100
  template:
    metadata:
      labels:
        app.kubernetes.io/name: quorate-secrets
    spec:
      containers:
      - args:
        - secrets
        - make
        - /etc/quorate
        env:
        - name: ANSWERS
          value: sha256-80e238c1
        image: localhost/quorate:0.4.0
        name: secrets
        resources:
          limits:
            memory: 128Mi
          requests:
            cpu: 10m
            memory: 32Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        volumeMounts:
        - mountPath: /etc/quorate
          name: answers
          readOnly: true
        - mountPath: /tmp
          name: tmp
      restartPolicy: OnFailure
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: quorate-secrets
      tolerations:
      - effect: NoSchedule
        key: nvidia.com/gpu
        operator: Exists
      volumes:
      - configMap:
          name: quorate-answers
        name: answers
      - emptyDir:
          medium: Memory
        name: tmp
  ttlSecondsAfterFinished: 30
---
apiVersion: batch/v1
kind: CronJob
metadata:
  labels:
    app.kubernetes.io/name: quorate-secrets
    app.kubernetes.io/part-of: quorate
  name: quorate-secrets
spec:
  concurrencyPolicy: Replace
  jobTemplate:
    spec:
      backoffLimit: 100
      template:
        metadata:
          labels:
            app.kubernetes.io/name: quorate-secrets
        spec:
          containers:
          - args:
            - secrets
            - make
            - /etc/quorate
            env:
            - name: ANSWERS
              value: sha256-80e238c1
            image: localhost/quorate:0.4.0
            name: secrets
            resources:
              limits:
                memory: 128Mi
              requests:
                cpu: 10m
                memory: 32Mi
            securityContext:
              allowPrivilegeEscalation: false
              capabilities:
                drop:
                - ALL
              readOnlyRootFilesystem: true
            volumeMounts:
            - mountPath: /etc/quorate
              name: answers
              readOnly: true
            - mountPath: /tmp
              name: tmp
          restartPolicy: OnFailure
          securityContext:
            fsGroup: 65532
            fsGroupChangePolicy: OnRootMismatch
            runAsGroup: 65532
            runAsNonRoot: true
            runAsUser: 65532
            seccompProfile:
              type: RuntimeDefault
          serviceAccountName: quorate-secrets
          tolerations:
          - effect: NoSchedule
            key: nvidia.com/gpu
            operator: Exists
          volumes:
          - configMap:
              name: quorate-answers
            name: answers
          - emptyDir:
              medium: Memory
            name: tmp
  schedule: 17 3 * * *
  successfulJobsHistoryLimit: 1
