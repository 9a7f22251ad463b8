{{- /* The namespace of the daemons. */}}
{{- define "ovn-dhcp-ipam.namespace" -}}
{{- .Values.namespaceOverride | default .Release.Namespace }}
{{- end }}

{{- /*
The labels and annotations of an object, as indented lines below "metadata:". It takes a list of the context and,
if the object has labels or annotations of its own, a dict with them. The object's own take precedence.
*/}}
{{- define "ovn-dhcp-ipam.metadata" -}}
{{- $values := (first .).Values }}
{{- $own := rest . | first | default dict }}
{{- with mergeOverwrite (dict) ($values.commonLabels | default dict) ($own.labels | default dict) }}
  labels: {{- toYaml . | nindent 4 }}
{{- end }}
{{- with mergeOverwrite (dict) ($values.commonAnnotations | default dict) ($own.annotations | default dict) }}
  annotations: {{- toYaml . | nindent 4 }}
{{- end }}
{{- end }}

{{- /* The labels and annotations of a pod, given the context, the daemon's section of the values, its name, and the chart's own annotations. */}}
{{- define "ovn-dhcp-ipam.podMetadata" -}}
{{- $values := (first .).Values }}
{{- $section := index . 1 }}
{{- $daemon := get $values $section | default dict }}
{{- $nameLabel := "app.kubernetes.io/name" }}
{{- range $field, $labels := dict "commonLabels" $values.commonLabels "podLabels" $values.podLabels (print $section ".podLabels") $daemon.podLabels }}
{{- if hasKey ($labels | default dict) $nameLabel }}
{{- fail (printf "%s: the label %s can't be %q, because selectors and the kubectl plugin find the daemons by it" $field $nameLabel (get $labels $nameLabel)) }}
{{- end }}
{{- end }}
{{- $labels := mergeOverwrite (dict $nameLabel (index . 2)) ($values.commonLabels | default dict) ($values.podLabels | default dict) ($daemon.podLabels | default dict) -}}
labels: {{- toYaml $labels | nindent 2 }}
{{- with mergeOverwrite (dict) ($values.podAnnotations | default dict) ($daemon.podAnnotations | default dict) (index . 3) }}
annotations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
