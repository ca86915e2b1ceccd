# Written by `quorate manifests`; change quorate.yaml and run it again.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/name: backup
    app.kubernetes.io/part-of: quorate
  name: backup
spec:
  ingress:
  - ports:
    - port: metrics
      protocol: TCP
    - port: quorate-admin
      protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/name: backup
  policyTypes:
  - Ingress
---
apiVersion: apps/v1
kind: Deployment
metadata:
  labels:
    app.kubernetes.io/name: backup
    app.kubernetes.io/part-of: quorate
  name: backup
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: backup
  strategy:
    type: Recreate
  template:
    metadata:
      annotations:
        kubectl.kubernetes.io/default-container: backup
        quorate.io/settings: c232a7a5
      labels:
        app.kubernetes.io/name: backup
        app.kubernetes.io/part-of: quorate
    spec:
      automountServiceAccountToken: false
      containers:
      - command:
        - /opt/quorate/quorate
        - backup
        - serve
        - --log-format=json
        - --config=/etc/quorate-backup/backup.yaml
        env:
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
        name: backup
        ports:
        - containerPort: 9104
          name: metrics
        resources:
          limits:
            memory: 1024Mi
          requests:
            cpu: 100m
            memory: 256Mi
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
        - mountPath: /tmp
          name: tmp
        - mountPath: /etc/quorate-backup
          name: config
        - mountPath: /repository
          name: repository
        - mountPath: /etc/quorate/repository
          name: keys
        - mountPath: /var/lib/quorate
          name: scratch
        - mountPath: /etc/quorate/secrets
          name: secrets
        - mountPath: /etc/quorate/saved/secrets
          name: saved
        - mountPath: /var/lib/redis-scratch
          name: redis
      - args:
        - route
        - --config=/etc/quorate-backup/backup.mariadb.yaml
        - --log-format=json
        env:
        - name: QUORATE_HOST
          valueFrom:
            fieldRef:
              fieldPath: spec.nodeName
        image: localhost/quorate:0.4.0
        name: router-mariadb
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
          name: quorate-0
          readOnly: true
        - mountPath: /run/quorate
          name: quorate-run-0
        - mountPath: /var/run/secrets/quorate
          name: quorate-token-0
          readOnly: true
        - mountPath: /var/spool/quorate
          name: quorate-spool-0
        - mountPath: /etc/quorate-backup
          name: config
      - args:
        - --
        - --port
        - "0"
        - --unixsocket
        - /var/lib/redis-scratch/redis.sock
        - --unixsocketperm
        - "770"
        - --dir
        - /var/lib/redis-scratch
        - --dbfilename
        - dump.rdb
        - --save
        - ""
        - --appendonly
        - "no"
        - --enable-debug-command
        - local
        command:
        - /opt/quorate/quorate
        - sidecar
        - redis-server
        - --module-dir=/usr/local/lib/redis/modules
        image: redis:7.2
        name: redis
        resources:
          limits:
            memory: 768Mi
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
        - mountPath: /var/lib/redis-scratch
          name: redis
        - mountPath: /opt/quorate
          name: program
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
      securityContext:
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 999
        runAsNonRoot: true
        runAsUser: 999
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: quorate-router
      tolerations:
      - effect: NoSchedule
        key: nvidia.com/gpu
        operator: Exists
      - effect: NoExecute
        key: node.kubernetes.io/not-ready
        operator: Exists
        tolerationSeconds: 20
      - effect: NoExecute
        key: node.kubernetes.io/unreachable
        operator: Exists
        tolerationSeconds: 20
      volumes:
      - emptyDir: {}
        name: program
      - emptyDir: {}
        name: tmp
      - configMap:
          name: quorate-backup
        name: config
      - name: repository
        persistentVolumeClaim:
          claimName: backups
      - name: keys
        projected:
          defaultMode: 288
          sources:
          - secret:
              items:
              - key: key
                path: key
              name: backup-key
      - emptyDir:
          sizeLimit: 100Gi
        name: scratch
      - name: secrets
        secret:
          defaultMode: 288
          secretName: quorate-backup
      - name: saved
        secret:
          defaultMode: 288
          items:
          - key: token.state
            path: token.state
          - key: token
            path: token
          - key: mariadb_agent.state
            path: mariadb/agent.state
          - key: mariadb_agent
            path: mariadb/agent
          - key: mariadb_replication.state
            path: mariadb/replication.state
          - key: mariadb_replication
            path: mariadb/replication
          - key: mariadb_admin.state
            path: mariadb/admin.state
          - key: mariadb_admin
            path: mariadb/admin
          - key: mariadb_app.state
            path: mariadb/app.state
          - key: mariadb_app
            path: mariadb/app
          - key: mariadb_router.state
            path: mariadb/router.state
          - key: mariadb_router
            path: mariadb/router
          - key: redis.state
            path: redis.state
          - key: redis
            path: redis
          - key: redis-router.state
            path: redis-router.state
          - key: redis-router
            path: redis-router
          - key: seaweedfs.state
            path: seaweedfs.state
          - key: seaweedfs
            path: seaweedfs
          - key: s3.state
            path: s3.state
          - key: s3
            path: s3
          - key: s3.model-registry.state
            path: s3.model-registry.state
          - key: s3.model-registry
            path: s3.model-registry
          - key: model-registry_token.state
            path: model-registry/token.state
          - key: model-registry_token
            path: model-registry/token
          - key: model-registry_syncer.state
            path: model-registry/syncer.state
          - key: model-registry_syncer
            path: model-registry/syncer
          - key: model-registry_password.state
            path: model-registry/password.state
          - key: model-registry_password
            path: model-registry/password
          - key: tokens.json
            path: tokens.json
          - key: pki_ca.crt
            path: pki/ca.crt
          - key: pki_ca.key
            path: pki/ca.key
          - key: pki_routers-ca.crt
            path: pki/routers-ca.crt
          - key: pki_routers-ca.key
            path: pki/routers-ca.key
          secretName: quorate-backup
      - name: quorate-0
        secret:
          secretName: quorate-sidecar-mariadb
      - emptyDir:
          medium: Memory
          sizeLimit: 8Mi
        name: quorate-run-0
      - name: quorate-token-0
        projected:
          sources:
          - serviceAccountToken:
              audience: quorate
              expirationSeconds: 3600
              path: token
      - emptyDir:
          sizeLimit: 2Gi
        name: quorate-spool-0
      - emptyDir: {}
        name: redis
