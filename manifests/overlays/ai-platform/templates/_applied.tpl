{{- /* Prints the objects of a YAML text as `kubectl apply` stores them, so that `quorate upgrade` can remove a field. */}}
{{- define "quorate.applied" }}
{{- range regexSplit "(?m)^---$" . -1 }}
{{- $object := fromYaml . }}
{{- if $object.Error }}{{ fail $object.Error }}{{ end }}
{{- if $object }}
{{- $applied := dict "kubectl.kubernetes.io/last-applied-configuration" (toJson $object) }}
{{- $_ := set $object.metadata "annotations" (merge $applied ($object.metadata.annotations | default dict)) }}
---
{{ toYaml $object }}
{{- end }}
{{- end }}
{{- end }}
