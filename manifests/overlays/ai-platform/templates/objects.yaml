{{- if ne .Release.Namespace "quorate" }}
{{- fail "the certificates are for the namespace `quorate`: add `--namespace quorate`, or change quorate.yaml and run `quorate manifests` again" }}
{{- end }}
---
{{ .Files.Get "supervisors.yaml" }}
---
{{ .Files.Get "mariadb.yaml" }}
---
{{ .Files.Get "redis.yaml" }}
---
{{ .Files.Get "seaweedfs.yaml" }}
---
{{ .Files.Get "backup.yaml" }}
{{- if not (lookup "v1" "Namespace" "" "ai-platform") }}
---
{{ .Files.Get "platform/namespaces.yaml" }}
{{- end }}
---
{{ .Files.Get "platform/bootstrap.yaml" }}
---
{{ .Files.Get "platform/registry.yaml" }}
---
{{ .Files.Get "platform/triton.yaml" }}
---
{{ .Files.Get "platform/monitoring.yaml" }}
