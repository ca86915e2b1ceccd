apiVersion: apps/v1
kind: Deployment
metadata:
  name: any
spec:
  template:
    spec:
      initContainers:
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
        restartPolicy: Always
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
