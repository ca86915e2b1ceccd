{{- define "quorate.configs" }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: quorate-supervisors
  labels: {app.kubernetes.io/part-of: quorate, app.kubernetes.io/name: quorate}
data:
  supervisor-0.yaml: {{ .Files.Get "config/supervisor-0.yaml" | toJson }}
  supervisor-1.yaml: {{ .Files.Get "config/supervisor-1.yaml" | toJson }}
  supervisor-2.yaml: {{ .Files.Get "config/supervisor-2.yaml" | toJson }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: quorate-answers
  labels: {app.kubernetes.io/part-of: quorate, app.kubernetes.io/name: quorate}
data:
  quorate.yaml: {{ .Files.Get "quorate.yaml" | toJson }}
  quorate.lock: {{ .Files.Get "quorate.lock" | toJson }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: quorate-mariadb
  labels: {app.kubernetes.io/part-of: quorate, app.kubernetes.io/name: quorate}
data:
  mariadb-0.yaml: {{ .Files.Get "config/mariadb-0.yaml" | toJson }}
  mariadb-1.yaml: {{ .Files.Get "config/mariadb-1.yaml" | toJson }}
  mariadb-2.yaml: {{ .Files.Get "config/mariadb-2.yaml" | toJson }}
{{- end }}
{{ include "quorate.applied" (include "quorate.configs" .) }}
