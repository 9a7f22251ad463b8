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
  {{- else if eq $name "--vm-label-prefixes" -}}
    {{- fail (printf "%s: set the value vmLabelPrefixes instead, which also lets the controller read VirtualMachines" $field) -}}
  {{- else if eq $name "--disable-observers" -}}
    {{- fail (printf "%s: set the value node.disabledObservers instead, which also withdraws the rights that the observers need" $field) -}}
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

{{- /* The controller's flag for a list of prefixes. It fails for those that the controller would reject. */}}
{{- define "ovn-dhcp-ipam.vmLabelPrefixes" -}}
{{- range $i, $prefix := . -}}
  {{- if not (regexMatch `^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/([A-Za-z0-9][-A-Za-z0-9_.]{0,61})?$` $prefix) -}}
    {{- fail (printf "vmLabelPrefixes[%d]: %q must be the beginning of a label key, with its domain in lower case and the slash, and without wildcards or spaces, such as security.example.com/" $i $prefix) -}}
  {{- else if regexMatch `(^|\.)kubevirt\.io/` $prefix -}}
    {{- fail (printf "vmLabelPrefixes[%d]: %q must not cover KubeVirt's own labels, by which the controller recognizes a VM's pods" $i $prefix) -}}
  {{- end -}}
{{- end -}}
--vm-label-prefixes={{ join "," . }}
{{- end }}
