# Written by `quorate manifests`; change quorate.yaml and run it again.
apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/name: seaweedfs
    app.kubernetes.io/part-of: quorate
  name: seaweedfs
---
apiVersion: batch/v1
kind: Job
metadata:
  labels:
    app.kubernetes.io/name: seaweedfs-database
    app.kubernetes.io/part-of: quorate
  name: seaweedfs-database-e2ddb277
spec:
  backoffLimit: 100
  template:
    metadata:
      labels:
        app.kubernetes.io/name: seaweedfs-database
    spec:
      automountServiceAccountToken: false
      containers:
      - command:
        - sh
        - -c
        - >-
          until mariadb --no-defaults -h mariadb-rw -u admin <
          /etc/seaweedfs/database.sql; do sleep 1; done
        env:
        - name: MYSQL_PWD
          valueFrom:
            secretKeyRef:
              key: admin
              name: quorate-mariadb
        image: mariadb:10.11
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
        - mountPath: /etc/seaweedfs
          name: secrets
          readOnly: true
      restartPolicy: OnFailure
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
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
          secretName: quorate-seaweedfs
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  labels:
    app.kubernetes.io/name: seaweedfs-master
    app.kubernetes.io/part-of: quorate
  name: seaweedfs-master
spec:
  minReadySeconds: 30
  podManagementPolicy: Parallel
  replicas: 3
  selector:
    matchLabels:
      app.kubernetes.io/name: seaweedfs-master
  serviceName: seaweedfs-master
  template:
    metadata:
      labels:
        app.kubernetes.io/name: seaweedfs-master
        app.kubernetes.io/part-of: quorate
    spec:
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app.kubernetes.io/name: seaweedfs-master
            topologyKey: kubernetes.io/hostname
      automountServiceAccountToken: false
      containers:
      - command:
        - /opt/quorate/quorate
        - storage
        - serve
        - --front=$(POD_IP)
        - --ports=9333,19333
        - --cacert=/usr/local/etc/seaweedfs/ca.crt
        - --cert=/usr/local/etc/seaweedfs/seaweedfs-servers.crt
        - --key=/usr/local/etc/seaweedfs/seaweedfs-servers.key
        - --tls-name=seaweedfs.quorate
        - --
        - weed
        - -logtostderr=true
        - master
        - -ip=$(POD_NAME).seaweedfs-master.quorate.svc.cluster.local
        - -ip.bind=localhost
        - -port=9333
        - -mdir=/data
        - -defaultReplication=010
        - -telemetry=false
        - -electionTimeout=3s
        - -heartbeatInterval=300ms
        - -resumeState=true
        - -disableHttp
        - >-
          -peers=seaweedfs-master-0.seaweedfs-master.quorate.svc.cluster.local:9333,seaweedfs-master-1.seaweedfs-master.quorate.svc.cluster.local:9333,seaweedfs-master-2.seaweedfs-master.quorate.svc.cluster.local:9333
        - -volumeSizeLimitMB=1024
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
          value: seaweedfs
        - name: QUORATE_AGENT_NODE
          value: $(POD_NAME)
        - name: QUORATE_AGENT_HOST
          value: $(NODE_NAME)
        - name: QUORATE_AGENT_CACERT
          value: /usr/local/etc/seaweedfs/ca.crt
        - name: QUORATE_AGENT_CERT
          value: /usr/local/etc/seaweedfs/seaweedfs-servers.crt
        - name: QUORATE_AGENT_KEY
          value: /usr/local/etc/seaweedfs/seaweedfs-servers.key
        - name: QUORATE_AGENT_STATE_DIR
          value: /data
        - name: QUORATE_AGENT_METRICS_LISTEN
          value: 0.0.0.0:9104
        image: chrislusf/seaweedfs:4.18
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /healthz
            port: metrics
            scheme: HTTP
          periodSeconds: 10
          timeoutSeconds: 3
        name: master
        ports:
        - containerPort: 9333
          name: http
        - containerPort: 19333
          name: grpc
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
            cpu: 50m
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
        - mountPath: /tmp
          name: tmp
        - mountPath: /data
          name: data
        - mountPath: /usr/local/etc/seaweedfs
          name: tls
          readOnly: true
      dnsConfig:
        options:
        - name: timeout
          value: "1"
        - name: attempts
          value: "10"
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
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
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
      - emptyDir: {}
        name: program
      - emptyDir: {}
        name: tmp
      - name: tls
        secret:
          defaultMode: 288
          secretName: quorate-seaweedfs-tls
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 1Gi
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  labels:
    app.kubernetes.io/name: seaweedfs-volume
    app.kubernetes.io/part-of: quorate
  name: seaweedfs-volume
spec:
  minReadySeconds: 5
  podManagementPolicy: Parallel
  replicas: 3
  selector:
    matchLabels:
      app.kubernetes.io/name: seaweedfs-volume
  serviceName: seaweedfs-volume
  template:
    metadata:
      labels:
        app.kubernetes.io/name: seaweedfs-volume
        app.kubernetes.io/part-of: quorate
    spec:
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app.kubernetes.io/name: seaweedfs-volume
            topologyKey: kubernetes.io/hostname
      automountServiceAccountToken: false
      containers:
      - command:
        - /opt/quorate/quorate
        - storage
        - serve
        - --cacert=/usr/local/etc/seaweedfs/ca.crt
        - --cert=/usr/local/etc/seaweedfs/seaweedfs-servers.crt
        - --key=/usr/local/etc/seaweedfs/seaweedfs-servers.key
        - --tls-name=seaweedfs.quorate
        - --restart-for=/usr/local/etc/seaweedfs/ca.crt
        - --restart-for=/usr/local/etc/seaweedfs/seaweedfs-servers.crt
        - --
        - weed
        - -logtostderr=true
        - volume
        - -ip=$(POD_NAME).seaweedfs-volume.quorate.svc.cluster.local
        - -ip.bind=0.0.0.0
        - -port=8080
        - -dir=/data/quorate-volumes
        - -max=0
        - -rack=$(NODE_NAME)
        - >-
          -mserver=seaweedfs-master-0.seaweedfs-master.quorate.svc.cluster.local:9333,seaweedfs-master-1.seaweedfs-master.quorate.svc.cluster.local:9333,seaweedfs-master-2.seaweedfs-master.quorate.svc.cluster.local:9333
        - -minFreeSpace=15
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
          value: seaweedfs
        - name: QUORATE_AGENT_NODE
          value: $(POD_NAME)
        - name: QUORATE_AGENT_HOST
          value: $(NODE_NAME)
        - name: QUORATE_AGENT_CACERT
          value: /usr/local/etc/seaweedfs/ca.crt
        - name: QUORATE_AGENT_CERT
          value: /usr/local/etc/seaweedfs/seaweedfs-servers.crt
        - name: QUORATE_AGENT_KEY
          value: /usr/local/etc/seaweedfs/seaweedfs-servers.key
        - name: QUORATE_AGENT_STATE_DIR
          value: /data
        - name: QUORATE_AGENT_METRICS_LISTEN
          value: 0.0.0.0:9104
        image: chrislusf/seaweedfs:4.18
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /healthz
            port: metrics
            scheme: HTTP
          periodSeconds: 10
          timeoutSeconds: 3
        name: volume
        ports:
        - containerPort: 8080
          name: http
        - containerPort: 18080
          name: grpc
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
            cpu: 50m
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
        - mountPath: /tmp
          name: tmp
        - mountPath: /data
          name: data
        - mountPath: /usr/local/etc/seaweedfs
          name: tls
          readOnly: true
      dnsConfig:
        options:
        - name: timeout
          value: "1"
        - name: attempts
          value: "10"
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
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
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
      - emptyDir: {}
        name: program
      - emptyDir: {}
        name: tmp
      - name: tls
        secret:
          defaultMode: 288
          secretName: quorate-seaweedfs-tls
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 500Gi
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  labels:
    app.kubernetes.io/name: seaweedfs-filer
    app.kubernetes.io/part-of: quorate
  name: seaweedfs-filer
spec:
  minReadySeconds: 5
  podManagementPolicy: OrderedReady
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: seaweedfs-filer
  serviceName: seaweedfs-filer
  template:
    metadata:
      annotations:
        quorate.io/s3-hosts: |
          127.0.0.1 localhost seaweedfs-filer-0.seaweedfs-filer.quorate.svc.cluster.local seaweedfs-filer-1.seaweedfs-filer.quorate.svc.cluster.local
        quorate.io/settings: ba3b3dbb
      labels:
        app.kubernetes.io/name: seaweedfs-filer
        app.kubernetes.io/part-of: quorate
    spec:
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app.kubernetes.io/name: seaweedfs-filer
            topologyKey: kubernetes.io/hostname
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
      - command:
        - /opt/quorate/quorate
        - storage
        - serve
        - --cacert=/usr/local/etc/seaweedfs/ca.crt
        - --cert=/usr/local/etc/seaweedfs/seaweedfs-servers.crt
        - --key=/usr/local/etc/seaweedfs/seaweedfs-servers.key
        - --tls-name=seaweedfs.quorate
        - --restart-for=/usr/local/etc/seaweedfs/ca.crt
        - --restart-for=/usr/local/etc/seaweedfs/seaweedfs-servers.crt
        - --
        - weed
        - -logtostderr=true
        - filer
        - -ip=$(POD_NAME).seaweedfs-filer.quorate.svc.cluster.local
        - -ip.bind=0.0.0.0
        - -port=8888
        - >-
          -master=seaweedfs-master-0.seaweedfs-master.quorate.svc.cluster.local:9333,seaweedfs-master-1.seaweedfs-master.quorate.svc.cluster.local:9333,seaweedfs-master-2.seaweedfs-master.quorate.svc.cluster.local:9333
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
          value: seaweedfs
        - name: QUORATE_AGENT_NODE
          value: $(POD_NAME)
        - name: QUORATE_AGENT_HOST
          value: $(NODE_NAME)
        - name: QUORATE_AGENT_CACERT
          value: /usr/local/etc/seaweedfs/ca.crt
        - name: QUORATE_AGENT_CERT
          value: /usr/local/etc/seaweedfs/seaweedfs-servers.crt
        - name: QUORATE_AGENT_KEY
          value: /usr/local/etc/seaweedfs/seaweedfs-servers.key
        - name: QUORATE_AGENT_STATE_DIR
          value: /tmp
        - name: QUORATE_AGENT_METRICS_LISTEN
          value: 0.0.0.0:9104
        image: chrislusf/seaweedfs:4.18
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /healthz
            port: metrics
            scheme: HTTP
          periodSeconds: 10
          timeoutSeconds: 3
        name: filer
        ports:
        - containerPort: 8888
          name: http
        - containerPort: 18888
          name: grpc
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
            cpu: 50m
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
        - mountPath: /tmp
          name: tmp
        - mountPath: /etc/seaweedfs
          name: secrets
          readOnly: true
        - mountPath: /usr/local/etc/seaweedfs
          name: tls
          readOnly: true
      - command:
        - /opt/quorate/quorate
        - storage
        - serve
        - --cacert=/usr/local/etc/seaweedfs/ca.crt
        - --cert=/usr/local/etc/seaweedfs/seaweedfs-servers.crt
        - --key=/usr/local/etc/seaweedfs/seaweedfs-servers.key
        - --tls-name=seaweedfs.quorate
        - --restart-for=/usr/local/etc/seaweedfs/ca.crt
        - --restart-for=/usr/local/etc/seaweedfs/seaweedfs-servers.crt
        - >-
          --master=seaweedfs-master-0.seaweedfs-master.quorate.svc.cluster.local:9333,seaweedfs-master-1.seaweedfs-master.quorate.svc.cluster.local:9333,seaweedfs-master-2.seaweedfs-master.quorate.svc.cluster.local:9333
        - --restart-for=/etc/seaweedfs/s3.json
        - --
        - weed
        - -logtostderr=true
        - s3
        - -ip.bind=$(POD_IP)
        - -filer=$(POD_NAME).seaweedfs-filer.quorate.svc.cluster.local:8888
        - -config=/etc/seaweedfs/s3.json
        - -port.iceberg=0
        - -port=8334
        - -cacert.file=/usr/local/etc/seaweedfs/ca.crt
        - -cert.file=/usr/local/etc/seaweedfs/seaweedfs-servers.crt
        - -key.file=/usr/local/etc/seaweedfs/seaweedfs-servers.key
        - -tlsVerifyClientCert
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
          value: seaweedfs
        - name: QUORATE_AGENT_NODE
          value: $(POD_NAME)-s3
        - name: QUORATE_AGENT_HOST
          value: $(NODE_NAME)
        - name: QUORATE_AGENT_CACERT
          value: /usr/local/etc/seaweedfs/ca.crt
        - name: QUORATE_AGENT_CERT
          value: /usr/local/etc/seaweedfs/seaweedfs-servers.crt
        - name: QUORATE_AGENT_KEY
          value: /usr/local/etc/seaweedfs/seaweedfs-servers.key
        - name: QUORATE_AGENT_STATE_DIR
          value: /tmp
        - name: QUORATE_AGENT_METRICS_LISTEN
          value: 0.0.0.0:9106
        image: chrislusf/seaweedfs:4.18
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /healthz
            port: s3-health
            scheme: HTTP
          periodSeconds: 10
          timeoutSeconds: 3
        name: s3
        ports:
        - containerPort: 8334
          name: s3
        - containerPort: 9106
          name: s3-health
        readinessProbe:
          failureThreshold: 3
          httpGet:
            path: /readyz
            port: s3-health
            scheme: HTTP
          periodSeconds: 2
          timeoutSeconds: 3
        resources:
          limits:
            memory: 768Mi
          requests:
            cpu: 50m
            memory: 64Mi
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
            port: s3-health
            scheme: HTTP
          periodSeconds: 2
          timeoutSeconds: 3
        volumeMounts:
        - mountPath: /opt/quorate
          name: program
        - mountPath: /tmp
          name: s3-tmp
        - mountPath: /etc/seaweedfs
          name: secrets
          readOnly: true
        - mountPath: /usr/local/etc/seaweedfs
          name: tls
          readOnly: true
        - mountPath: /etc/hosts
          name: s3-hosts
          readOnly: true
          subPath: hosts
      dnsConfig:
        options:
        - name: timeout
          value: "1"
        - name: attempts
          value: "10"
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
      - command:
        - sh
        - -c
        - >-
          until mariadb --no-defaults -h mariadb-rw -u seaweedfs -e 'SELECT 1' seaweedfs;
          do sleep 1; done
        env:
        - name: MYSQL_PWD
          valueFrom:
            secretKeyRef:
              key: seaweedfs
              name: quorate-seaweedfs
        image: mariadb:10.11
        name: database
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
        - mountPath: /etc/seaweedfs
          name: secrets
          readOnly: true
      priorityClassName: quorate-data
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: seaweedfs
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
      - emptyDir: {}
        name: program
      - emptyDir: {}
        name: tmp
      - name: secrets
        secret:
          defaultMode: 288
          secretName: quorate-seaweedfs
      - name: tls
        secret:
          defaultMode: 288
          secretName: quorate-seaweedfs-tls
      - downwardAPI:
          items:
          - fieldRef:
              fieldPath: metadata.annotations['quorate.io/s3-hosts']
            path: hosts
        name: s3-hosts
      - emptyDir: {}
        name: s3-tmp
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
  volumeClaimTemplates: []
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/name: seaweedfs-master
    app.kubernetes.io/part-of: quorate
  name: seaweedfs-master
spec:
  clusterIP: None
  ports:
  - name: http
    port: 9333
    targetPort: http
  - name: grpc
    port: 19333
    targetPort: grpc
  - name: metrics
    port: 9104
    targetPort: metrics
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: seaweedfs-master
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/name: seaweedfs-master
    app.kubernetes.io/part-of: quorate
  name: seaweedfs-master
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: seaweedfs-master
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/name: seaweedfs-master
    app.kubernetes.io/part-of: quorate
  name: seaweedfs-master
spec:
  ingress:
  - from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: seaweedfs-master
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: seaweedfs-volume
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: seaweedfs-filer
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: supervisor
    ports:
    - port: http
      protocol: TCP
    - port: grpc
      protocol: TCP
  - ports:
    - port: metrics
      protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/name: seaweedfs-master
  policyTypes:
  - Ingress
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/name: seaweedfs-volume
    app.kubernetes.io/part-of: quorate
  name: seaweedfs-volume
spec:
  clusterIP: None
  ports:
  - name: http
    port: 8080
    targetPort: http
  - name: grpc
    port: 18080
    targetPort: grpc
  - name: metrics
    port: 9104
    targetPort: metrics
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: seaweedfs-volume
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/name: seaweedfs-volume
    app.kubernetes.io/part-of: quorate
  name: seaweedfs-volume
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: seaweedfs-volume
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/name: seaweedfs-volume
    app.kubernetes.io/part-of: quorate
  name: seaweedfs-volume
spec:
  ingress:
  - from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: seaweedfs-master
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: seaweedfs-volume
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: seaweedfs-filer
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: supervisor
    ports:
    - port: http
      protocol: TCP
    - port: grpc
      protocol: TCP
  - ports:
    - port: metrics
      protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/name: seaweedfs-volume
  policyTypes:
  - Ingress
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/name: seaweedfs-filer
    app.kubernetes.io/part-of: quorate
  name: seaweedfs-filer
spec:
  clusterIP: None
  ports:
  - name: http
    port: 8888
    targetPort: http
  - name: grpc
    port: 18888
    targetPort: grpc
  - name: s3
    port: 8334
    targetPort: s3
  - name: metrics
    port: 9104
    targetPort: metrics
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: seaweedfs-filer
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/name: seaweedfs-filer
    app.kubernetes.io/part-of: quorate
  name: seaweedfs-filer
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: seaweedfs-filer
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/name: seaweedfs-filer
    app.kubernetes.io/part-of: quorate
  name: seaweedfs-filer
spec:
  ingress:
  - from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: seaweedfs-master
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: seaweedfs-volume
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: seaweedfs-filer
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: supervisor
    ports:
    - port: grpc
      protocol: TCP
    - port: 18334
      protocol: TCP
  - ports:
    - port: http
      protocol: TCP
    - port: s3
      protocol: TCP
    - port: metrics
      protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/name: seaweedfs-filer
  policyTypes:
  - Ingress
