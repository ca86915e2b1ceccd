# Written by `quorate manifests`; change quorate.yaml and run it again.
apiVersion: node.k8s.io/v1
handler: nvidia
kind: RuntimeClass
metadata:
  labels:
    app.kubernetes.io/name: nvidia
    app.kubernetes.io/part-of: quorate
  name: nvidia
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  labels:
    app.kubernetes.io/name: quorate-nvidia-device-plugin
    app.kubernetes.io/part-of: quorate
  name: quorate-nvidia-device-plugin
  namespace: kube-system
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: quorate-nvidia-device-plugin
      app.kubernetes.io/part-of: quorate
  template:
    metadata:
      labels:
        app.kubernetes.io/name: quorate-nvidia-device-plugin
        app.kubernetes.io/part-of: quorate
    spec:
      automountServiceAccountToken: false
      containers:
      - image: nvcr.io/nvidia/k8s-device-plugin:v0.17.1
        imagePullPolicy: IfNotPresent
        name: main
        resources:
          limits:
            memory: 512Mi
          requests:
            cpu: 20m
            memory: 64Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
        volumeMounts:
        - mountPath: /var/lib/kubelet/device-plugins
          name: sockets
      nodeSelector:
        accelerator: nvidia
      priorityClassName: system-node-critical
      runtimeClassName: nvidia
      tolerations:
      - key: nvidia.com/gpu
        operator: Exists
      volumes:
      - hostPath:
          path: /var/lib/kubelet/device-plugins
          type: DirectoryOrCreate
        name: sockets
---
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata:
  labels:
    app.kubernetes.io/name: quorate
    app.kubernetes.io/part-of: quorate
  name: quorate
  namespace: metallb-system
spec:
  addresses:
  - 10.0.0.240-10.0.0.250
  avoidBuggyIPs: true
---
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata:
  labels:
    app.kubernetes.io/name: quorate
    app.kubernetes.io/part-of: quorate
  name: quorate
  namespace: metallb-system
spec:
  ipAddressPools:
  - quorate
---
apiVersion: v1
kind: PersistentVolume
metadata:
  labels:
    app.kubernetes.io/name: quorate-backups
    app.kubernetes.io/part-of: quorate
  name: quorate-backups
spec:
  accessModes:
  - ReadWriteMany
  capacity:
    storage: 1Ti
  claimRef:
    name: backups
    namespace: quorate
  nfs:
    path: /srv/nfs/backups
    server: "10.0.0.10"
  persistentVolumeReclaimPolicy: Retain
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  labels:
    app.kubernetes.io/name: backups
    app.kubernetes.io/part-of: quorate
  name: backups
  namespace: quorate
spec:
  accessModes:
  - ReadWriteMany
  resources:
    requests:
      storage: 1Ti
  storageClassName: ""
  volumeName: quorate-backups
---
apiVersion: v1
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/name: quorate-metrics-server
    app.kubernetes.io/part-of: quorate
  name: quorate-metrics-server
  namespace: kube-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  labels:
    app.kubernetes.io/name: quorate-metrics-server
    app.kubernetes.io/part-of: quorate
  name: quorate-metrics-server
rules:
- apiGroups:
  - ""
  resources:
  - nodes
  - pods
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - ""
  resources:
  - nodes/metrics
  verbs:
  - get
- apiGroups:
  - authentication.k8s.io
  resources:
  - tokenreviews
  verbs:
  - create
- apiGroups:
  - authorization.k8s.io
  resources:
  - subjectaccessreviews
  verbs:
  - create
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  labels:
    app.kubernetes.io/name: quorate-metrics-server
    app.kubernetes.io/part-of: quorate
  name: quorate-metrics-server
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: quorate-metrics-server
subjects:
- kind: ServiceAccount
  name: quorate-metrics-server
  namespace: kube-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  labels:
    app.kubernetes.io/name: quorate-metrics-server
    app.kubernetes.io/part-of: quorate
  name: quorate-metrics-server
  namespace: kube-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: extension-apiserver-authentication-reader
subjects:
- kind: ServiceAccount
  name: quorate-metrics-server
  namespace: kube-system
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/name: quorate-metrics-server
    app.kubernetes.io/part-of: quorate
  name: quorate-metrics-server
  namespace: kube-system
spec:
  ports:
  - name: https
    port: 8443
  selector:
    app.kubernetes.io/name: quorate-metrics-server
    app.kubernetes.io/part-of: quorate
---
apiVersion: apps/v1
kind: Deployment
metadata:
  labels:
    app.kubernetes.io/name: quorate-metrics-server
    app.kubernetes.io/part-of: quorate
  name: quorate-metrics-server
  namespace: kube-system
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: quorate-metrics-server
      app.kubernetes.io/part-of: quorate
  template:
    metadata:
      labels:
        app.kubernetes.io/name: quorate-metrics-server
        app.kubernetes.io/part-of: quorate
    spec:
      containers:
      - args:
        - --secure-port=8443
        - --kubelet-insecure-tls=true
        - --kubelet-preferred-address-types=InternalIP
        - --cert-dir=/certificates
        - --metric-resolution=20s
        image: registry.k8s.io/metrics-server/metrics-server:v0.7.2
        imagePullPolicy: IfNotPresent
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /livez
            port: https
            scheme: HTTPS
          periodSeconds: 10
          timeoutSeconds: 5
        name: main
        ports:
        - containerPort: 8443
          name: https
        readinessProbe:
          failureThreshold: 6
          httpGet:
            path: /readyz
            port: https
            scheme: HTTPS
          periodSeconds: 10
          timeoutSeconds: 5
        resources:
          limits:
            memory: 512Mi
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
        - mountPath: /certificates
          name: certificates
      priorityClassName: system-cluster-critical
      securityContext:
        fsGroup: 65534
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65534
        runAsNonRoot: true
        runAsUser: 65534
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: quorate-metrics-server
      volumes:
      - emptyDir: {}
        name: certificates
---
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata:
  labels:
    app.kubernetes.io/name: v1beta1.metrics.k8s.io
    app.kubernetes.io/part-of: quorate
  name: v1beta1.metrics.k8s.io
spec:
  group: metrics.k8s.io
  groupPriorityMinimum: 100
  insecureSkipTLSVerify: true
  service:
    name: quorate-metrics-server
    namespace: kube-system
    port: 8443
  version: v1beta1
  versionPriority: 100
---
apiVersion: v1
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/name: quorate-fluent-bit
    app.kubernetes.io/part-of: quorate
  name: quorate-fluent-bit
  namespace: kube-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  labels:
    app.kubernetes.io/name: quorate-fluent-bit
    app.kubernetes.io/part-of: quorate
  name: quorate-fluent-bit
rules:
- apiGroups:
  - ""
  resources:
  - namespaces
  - pods
  verbs:
  - get
  - list
  - watch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  labels:
    app.kubernetes.io/name: quorate-fluent-bit
    app.kubernetes.io/part-of: quorate
  name: quorate-fluent-bit
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: quorate-fluent-bit
subjects:
- kind: ServiceAccount
  name: quorate-fluent-bit
  namespace: kube-system
---
apiVersion: v1
data:
  fluent-bit.conf: |
    [SERVICE]
        flush 2
        log_level warn
        http_server on
        http_port 2020

    [INPUT]
        name tail
        tag kube.*
        path /var/log/containers/*.log
        exclude_path /var/log/containers/quorate-fluent-bit-*
        multiline.parser cri
        db /state/offsets.db
        mem_buf_limit 32M
        buffer_max_size 256K
        skip_long_lines on
        refresh_interval 10

    [FILTER]
        name kubernetes
        match kube.*
        buffer_size 256K
        merge_log on
        merge_log_key fields
        keep_log off
        annotations off

    [OUTPUT]
        match kube.*
        format json_lines
        name stdout
kind: ConfigMap
metadata:
  labels:
    app.kubernetes.io/name: quorate-fluent-bit
    app.kubernetes.io/part-of: quorate
  name: quorate-fluent-bit
  namespace: kube-system
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  labels:
    app.kubernetes.io/name: quorate-fluent-bit
    app.kubernetes.io/part-of: quorate
  name: quorate-fluent-bit
  namespace: kube-system
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: quorate-fluent-bit
      app.kubernetes.io/part-of: quorate
  template:
    metadata:
      annotations:
        quorate.io/settings: |-
          format json_lines
              name stdout
      labels:
        app.kubernetes.io/name: quorate-fluent-bit
        app.kubernetes.io/part-of: quorate
    spec:
      containers:
      - command:
        - /fluent-bit/bin/fluent-bit
        - --config=/config/fluent-bit.conf
        image: fluent/fluent-bit:3.2.10
        imagePullPolicy: IfNotPresent
        name: main
        ports:
        - containerPort: 2020
          name: http
        readinessProbe:
          failureThreshold: 3
          httpGet:
            path: /
            port: http
          periodSeconds: 10
          timeoutSeconds: 5
        resources:
          limits:
            memory: 512Mi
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
        - mountPath: /var/log
          name: logs
          readOnly: true
        - mountPath: /state
          name: state
        - mountPath: /config
          name: config
      serviceAccountName: quorate-fluent-bit
      tolerations:
      - operator: Exists
      volumes:
      - hostPath:
          path: /var/log
          type: DirectoryOrCreate
        name: logs
      - hostPath:
          path: /var/lib/quorate-fluent-bit
          type: DirectoryOrCreate
        name: state
      - configMap:
          name: quorate-fluent-bit
        name: config
