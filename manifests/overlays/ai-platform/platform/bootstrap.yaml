# Written by `quorate manifests`; change quorate.yaml and run it again.
apiVersion: batch/v1
kind: Job
metadata:
  labels:
    app.kubernetes.io/name: model-registry-database
    app.kubernetes.io/part-of: quorate
    quorate.io/platform: bootstrap
  name: model-registry-database-8f03c1e4
spec:
  backoffLimit: 100
  template:
    metadata:
      labels:
        app.kubernetes.io/name: model-registry-database
    spec:
      automountServiceAccountToken: false
      containers:
      - command:
        - sh
        - -c
        - >-
          until output=$(mariadb --no-defaults --connect-timeout=5 -h mariadb-rw -u admin
          < /etc/quorate/database.sql 2>&1); do echo "$output" | grep -v IDENTIFIED; sleep
          2; done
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
        - mountPath: /etc/quorate
          name: secrets
          readOnly: true
      enableServiceLinks: false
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
          secretName: quorate-model-registry
