apiVersion: batch/v1
kind: CronJob
metadata:
  name: any
spec:
  jobTemplate:
    spec:
      template:
        metadata:
          annotations:
            traffic.sidecar.istio.io/excludeOutboundPorts: 3306,6379,7002,7003,8334,8888
        spec:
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
          volumes:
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
