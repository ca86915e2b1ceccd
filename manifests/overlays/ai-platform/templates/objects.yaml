{{- if ne .Release.Namespace "quorate" }}
{{- fail "the certificates are for the namespace `quorate`: add `--namespace quorate`, or change quorate.yaml and run `quorate manifests` again" }}
{{- end }}
{{ include "quorate.applied" (.Files.Get "supervisors.yaml") }}
{{ include "quorate.applied" (.Files.Get "mariadb.yaml") }}
{{ include "quorate.applied" (.Files.Get "redis.yaml") }}
{{ include "quorate.applied" (.Files.Get "seaweedfs.yaml") }}
{{ include "quorate.applied" (.Files.Get "backup.yaml") }}
{{- if not (lookup "v1" "Namespace" "" "ai-platform") }}
{{ include "quorate.applied" (.Files.Get "platform/namespaces.yaml") }}
{{- end }}
{{ include "quorate.applied" (.Files.Get "platform/bootstrap.yaml") }}
{{ include "quorate.applied" (.Files.Get "platform/registry.yaml") }}
{{ include "quorate.applied" (.Files.Get "platform/triton.yaml") }}
{{ include "quorate.applied" (.Files.Get "platform/monitoring.yaml") }}
