{{- if ne .Release.Namespace "quorate" }}
{{- fail "the certificates are for the namespace `quorate`: add `--namespace quorate`, or change quorate.yaml and run `quorate manifests` again" }}
{{- end }}
{{ include "quorate.applied" (.Files.Get "supervisors.yaml") }}
{{ include "quorate.applied" (.Files.Get "mariadb.yaml") }}
