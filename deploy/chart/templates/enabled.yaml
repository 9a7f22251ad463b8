{{- /* Helm doesn't render a dependency whose condition is false, so false gets here only if no condition reads it. */}}
{{- if and (kindIs "bool" .Values.enabled) (not .Values.enabled) }}
{{- fail "enabled: false has no effect here. To turn this chart off as a dependency, give it \"condition: NAME.enabled\" in the parent's Chart.yaml" }}
{{- end }}
