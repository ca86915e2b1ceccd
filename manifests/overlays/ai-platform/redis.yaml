# Written by `quorate manifests`; change quorate.yaml and run it again.
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/name: redis
    app.kubernetes.io/part-of: quorate
  name: redis-nodes
spec:
  clusterIP: None
  ports:
  - name: redis
    port: 6379
    targetPort: redis
  - name: bus
    port: 16379
    targetPort: bus
  - name: metrics
    port: 9104
    targetPort: metrics
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: redis
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/name: redis
    app.kubernetes.io/part-of: quorate
  name: redis
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: redis
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/name: redis
    app.kubernetes.io/part-of: quorate
  name: redis
spec:
  ingress:
  - ports:
    - port: redis
      protocol: TCP
    - port: bus
      protocol: TCP
    - port: metrics
      protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/name: redis
  policyTypes:
  - Ingress
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  labels:
    app.kubernetes.io/name: redis
    app.kubernetes.io/part-of: quorate
  name: redis
spec:
  minReadySeconds: 5
  podManagementPolicy: Parallel
  replicas: 6
  selector:
    matchLabels:
      app.kubernetes.io/name: redis
  serviceName: redis-nodes
  template:
    metadata:
      annotations:
        quorate.io/settings: 49ce9a83
      labels:
        app.kubernetes.io/name: redis
        app.kubernetes.io/part-of: quorate
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: redis
              topologyKey: kubernetes.io/hostname
            weight: 100
      automountServiceAccountToken: false
      containers:
      - command:
        - /opt/quorate/quorate
        - redis
        - serve
        - --fence-writes
        - --nodes=redis-nodes.quorate.svc.cluster.local:6379
        - --module-dir=/usr/local/lib/redis/modules
        - --cacert
        - /etc/quorate/secrets/ca.crt
        - --cert
        - /etc/quorate/secrets/$(POD_NAME).crt
        - --key
        - /etc/quorate/secrets/$(POD_NAME).key
        - --tls-name
        - redis.quorate
        - --password-file
        - /etc/quorate/secrets/redis
        - --
        - redis-server
        - /etc/quorate/config/redis.conf
        - --tls-cert-file
        - /etc/quorate/secrets/$(POD_NAME).crt
        - --tls-key-file
        - /etc/quorate/secrets/$(POD_NAME).key
        - --cluster-announce-ip
        - $(POD_IP)
        - --cluster-announce-hostname
        - $(NODE_NAME)
        env:
        - name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: POD_IP
          valueFrom:
            fieldRef:
              fieldPath: status.podIP
        - name: NODE_NAME
          valueFrom:
            fieldRef:
              fieldPath: spec.nodeName
        - name: QUORATE_AGENT_SUPERVISORS
          value: >-
            supervisor-0.supervisors.quorate.svc.cluster.local:7002,supervisor-1.supervisors.quorate.svc.cluster.local:7002,supervisor-2.supervisors.quorate.svc.cluster.local:7002
        - name: QUORATE_AGENT_TIER
          value: mariadb
        - name: QUORATE_AGENT_CLUSTER
          value: redis
        - name: QUORATE_AGENT_NODE
          value: $(POD_NAME)
        - name: QUORATE_AGENT_HOST
          value: $(NODE_NAME)
        - name: QUORATE_AGENT_CACERT
          value: /etc/quorate/secrets/ca.crt
        - name: QUORATE_AGENT_CERT
          value: /etc/quorate/secrets/$(POD_NAME).crt
        - name: QUORATE_AGENT_KEY
          value: /etc/quorate/secrets/$(POD_NAME).key
        - name: QUORATE_AGENT_STATE_DIR
          value: /data
        - name: QUORATE_AGENT_METRICS_LISTEN
          value: 0.0.0.0:9104
        image: redis:7.2
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /healthz
            port: metrics
            scheme: HTTP
          periodSeconds: 10
          timeoutSeconds: 3
        name: redis
        ports:
        - containerPort: 6379
          name: redis
        - containerPort: 16379
          name: bus
        - containerPort: 9104
          name: metrics
        readinessProbe:
          failureThreshold: 3
          httpGet:
            path: /readyz
            port: metrics
            scheme: HTTP
          periodSeconds: 2
          timeoutSeconds: 3
        resources:
          limits:
            memory: 768Mi
          requests:
            cpu: 100m
            memory: 768Mi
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
        - mountPath: /data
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
      terminationGracePeriodSeconds: 1060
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
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/name: redis
        maxSkew: 3
        minDomains: 100000
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: DoNotSchedule
      volumes:
      - emptyDir: {}
        name: program
      - emptyDir: {}
        name: tmp
      - configMap:
          name: quorate-redis
        name: config
      - name: secrets
        secret:
          defaultMode: 288
          secretName: quorate-redis
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 10Gi
---
apiVersion: batch/v1
kind: Job
metadata:
  labels:
    app.kubernetes.io/name: redis-create
    app.kubernetes.io/part-of: quorate
  name: redis-create-5deaac85
spec:
  backoffLimit: 100
  template:
    metadata:
      labels:
        app.kubernetes.io/name: redis-create
    spec:
      automountServiceAccountToken: false
      containers:
      - args:
        - redis
        - create
        - --wait
        - --cacert
        - /etc/quorate/secrets/ca.crt
        - --cert
        - /etc/quorate/secrets/redis-0.crt
        - --key
        - /etc/quorate/secrets/redis-0.key
        - --tls-name
        - redis.quorate
        - --password-file
        - /etc/quorate/secrets/redis
        - redis-0.redis-nodes.quorate.svc.cluster.local:6379
        - redis-1.redis-nodes.quorate.svc.cluster.local:6379
        - redis-2.redis-nodes.quorate.svc.cluster.local:6379
        - redis-3.redis-nodes.quorate.svc.cluster.local:6379
        - redis-4.redis-nodes.quorate.svc.cluster.local:6379
        - redis-5.redis-nodes.quorate.svc.cluster.local:6379
        image: localhost/quorate:0.4.0
        name: create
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
        - mountPath: /etc/quorate/secrets
          name: secrets
          readOnly: true
      restartPolicy: OnFailure
      securityContext:
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 999
        runAsNonRoot: true
        runAsUser: 999
        seccompProfile:
          type: RuntimeDefault
      tolerations:
      - effect: NoSchedule
        key: nvidia.com/gpu
        operator: Exists
      volumes:
      - name: secrets
        secret:
          defaultMode: 288
          secretName: quorate-redis
