{{- /*
Fails if a daemon would reject one of the user's flags. It takes the context, the daemon's command, and the name of the
value that has its args. A value with $(VARIABLE) is known only in the pod.
*/}}
{{- define "ovn-dhcp-ipam.checkArgs" -}}
{{- $context := index . 0 -}}
{{- $command := index . 1 -}}
{{- $section := index . 2 -}}
{{- $flags := get ($context.Files.Get "files/flags.yaml" | fromYaml) $command -}}
{{- $syntaxes := $context.Files.Get "files/flag-values.yaml" | fromYaml -}}
{{- range $i, $arg := (index $context.Values $section).args -}}
  {{- $field := printf "%s.args[%d]: %q" $section $i $arg -}}
  {{- $name := regexFind "^[^= ]*" $arg -}}
  {{- $value := trimPrefix (print $name "=") $arg -}}
  {{- $placeholder := get $flags $name -}}
  {{- $syntax := get $syntaxes $placeholder -}}
  {{- if not $placeholder -}}
    {{- fail (printf "%s: the command %s has no flag %s; %s" $field $command $name (include "ovn-dhcp-ipam.suggestFlag" (list $flags $name))) -}}
  {{- else if eq $value $arg -}}
    {{- if or (ne $placeholder "boolean") (ne $name $arg) -}}
      {{- fail (printf "%s: write it as %s=%s" $field $name (upper $placeholder)) -}}
    {{- end -}}
  {{- else if and $syntax (not (contains "$(" $value)) -}}
    {{- if not (regexMatch (printf "^(%s)$" $syntax.pattern) $value) -}}
      {{- fail (printf "%s: the value must %s" $field $syntax.must) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- end }}

{{- /* Advice about an unknown flag, given the known flags and its name. */}}
{{- define "ovn-dhcp-ipam.suggestFlag" -}}
{{- $letters := last . | lower | replace "-" "" | replace "_" "" -}}
{{- $advice := "see docs/reference/cli.md" -}}
{{- range keys (first .) -}}
  {{- if eq (replace "-" "" .) $letters }}{{ $advice = printf "did you mean %s?" . }}{{ end -}}
{{- end -}}
{{- $advice -}}
{{- end }}
