# Written by `quorate manifests`; change quorate.yaml and run it again.
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/name: mariadb
    app.kubernetes.io/part-of: quorate
  name: mariadb
spec:
  clusterIP: None
  ports:
  - name: door
    port: 3306
    targetPort: door
  - name: metrics
    port: 9104
    targetPort: metrics
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: mariadb
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/name: mariadb
    app.kubernetes.io/part-of: quorate
  name: mariadb
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: mariadb
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/name: mariadb
    app.kubernetes.io/part-of: quorate
  name: mariadb
spec:
  ingress:
  - ports:
    - port: door
      protocol: TCP
    - port: metrics
      protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/name: mariadb
  policyTypes:
  - Ingress
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  labels:
    app.kubernetes.io/name: mariadb
    app.kubernetes.io/part-of: quorate
  name: mariadb
spec:
  minReadySeconds: 5
  podManagementPolicy: Parallel
  replicas: 3
  selector:
    matchLabels:
      app.kubernetes.io/name: mariadb
  serviceName: mariadb
  template:
    metadata:
      annotations:
        quorate.io/settings: 2a0e1b8d
      labels:
        app.kubernetes.io/name: mariadb
        app.kubernetes.io/part-of: quorate
    spec:
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app.kubernetes.io/name: mariadb
            topologyKey: kubernetes.io/hostname
      automountServiceAccountToken: false
      containers:
      - command:
        - /opt/quorate/quorate
        - agent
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
        image: mariadb:10.11
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /healthz
            port: metrics
            scheme: HTTP
          periodSeconds: 10
          timeoutSeconds: 3
        name: mariadb
        ports:
        - containerPort: 3306
          name: door
        - containerPort: 9104
          name: metrics
        readinessProbe:
          failureThreshold: 2
          httpGet:
            path: /readyz
            port: metrics
            scheme: HTTP
          periodSeconds: 2
          timeoutSeconds: 3
        resources:
          limits:
            memory: 4096Mi
          requests:
            cpu: 250m
            memory: 4096Mi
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
            port: metrics
            scheme: HTTP
          periodSeconds: 2
          timeoutSeconds: 3
        volumeMounts:
        - mountPath: /opt/quorate
          name: program
        - mountPath: /var/lib/quorate
          name: data
        - mountPath: /tmp
          name: tmp
        - mountPath: /etc/quorate/config
          name: config
          readOnly: true
        - mountPath: /etc/quorate/secrets
          name: secrets
          readOnly: true
      enableServiceLinks: false
      initContainers:
      - args:
        - copy-to
        - /opt/quorate
        image: localhost/quorate:0.4.0
        name: program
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
        - mountPath: /opt/quorate
          name: program
      priorityClassName: quorate-data
      securityContext:
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 999
        runAsNonRoot: true
        runAsUser: 999
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 60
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
      - emptyDir: {}
        name: program
      - emptyDir: {}
        name: tmp
      - configMap:
          name: quorate-mariadb
        name: config
      - name: secrets
        secret:
          defaultMode: 288
          secretName: quorate-mariadb
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 100Gi
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/name: mariadb-router
    app.kubernetes.io/part-of: quorate
  name: mariadb-rw
spec:
  internalTrafficPolicy: Local
  ports:
  - name: mysql
    port: 3306
    targetPort: rw
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: mariadb-router
    quorate.io/serving: "true"
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/name: mariadb-router
    app.kubernetes.io/part-of: quorate
  name: mariadb-ro
spec:
  internalTrafficPolicy: Local
  ports:
  - name: mysql
    port: 3306
    targetPort: ro
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: mariadb-router
    quorate.io/serving: "true"
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  labels:
    app.kubernetes.io/name: mariadb-router
    app.kubernetes.io/part-of: quorate
  name: mariadb-router
spec:
  minReadySeconds: 8
  selector:
    matchLabels:
      app.kubernetes.io/name: mariadb-router
  template:
    metadata:
      labels:
        app.kubernetes.io/name: mariadb-router
        app.kubernetes.io/part-of: quorate
    spec:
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
          preStop:
            exec:
              command:
              - /quorate
              - sidecar
              - await-successor
        name: quorate
        ports:
        - containerPort: 3306
          name: rw
        - containerPort: 3307
          name: ro
        - containerPort: 9105
          name: quorate-admin
        readinessProbe:
          failureThreshold: 2
          httpGet:
            path: /readyz
            port: quorate-admin
            scheme: HTTP
          periodSeconds: 2
          timeoutSeconds: 3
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
      priorityClassName: quorate-data
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: quorate-router
      tolerations:
      - operator: Exists
      volumes:
      - name: quorate
        secret:
          secretName: quorate-router-mariadb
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
  updateStrategy:
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
    type: RollingUpdate
