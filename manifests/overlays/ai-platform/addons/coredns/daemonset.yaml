# Written by `quorate manifests`; change quorate.yaml and run it again.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  labels:
    app.kubernetes.io/name: quorate-coredns
    app.kubernetes.io/part-of: quorate
  name: quorate-coredns
  namespace: kube-system
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: quorate-coredns
      app.kubernetes.io/part-of: quorate
  template:
    metadata:
      labels:
        app.kubernetes.io/name: quorate-coredns
        app.kubernetes.io/part-of: quorate
        k8s-app: kube-dns
        quorate.io/serving: "true"
    spec:
      containers:
      - args:
        - -conf
        - /etc/coredns/Corefile
        image: registry.k8s.io/coredns/coredns:v1.10.1
        imagePullPolicy: IfNotPresent
        livenessProbe:
          failureThreshold: 3
          httpGet:
            path: /health
            port: health
          initialDelaySeconds: 30
          periodSeconds: 5
          timeoutSeconds: 5
        name: main
        ports:
        - containerPort: 8080
          name: health
        - containerPort: 8181
          name: ready
        - containerPort: 9153
          name: metrics
        readinessProbe:
          failureThreshold: 3
          httpGet:
            path: /ready
            port: ready
          periodSeconds: 2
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
            add:
            - NET_BIND_SERVICE
            drop:
            - ALL
          readOnlyRootFilesystem: true
        volumeMounts:
        - mountPath: /etc/coredns
          name: config
          readOnly: true
      dnsPolicy: Default
      priorityClassName: system-node-critical
      serviceAccountName: coredns
      tolerations:
      - operator: Exists
      volumes:
      - configMap:
          name: quorate-coredns
        name: config
  updateStrategy:
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
    type: RollingUpdate
