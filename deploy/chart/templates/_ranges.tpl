{{- /* The network part of an address, given the address and a prefix length. For IPv6 the schema allows only 64. */}}
{{- define "ovn-dhcp-ipam.networkPart" -}}
{{- $address := first . | trim | lower -}}
{{- if contains ":" $address -}}
  {{- $omitted := splitList ":" $address | compact | len | sub 8 | max 0 | int -}}
  {{- $groups := replace "::" (printf ":%s" (repeat $omitted "0:")) $address | splitList ":" | compact -}}
  {{- range chunk 4 $groups | first }}{{ printf "%04s:" . }}{{ end -}}
{{- else -}}
  {{- $bits := "" -}}
  {{- range splitList "." $address }}{{ $bits = printf "%s%08b" $bits (atoi .) }}{{ end -}}
  {{- trunc (last .) $bits -}}
{{- end -}}
{{- end }}

{{- /* The flag for the list staticRanges. It checks the subnets, which the schema can't. */}}
{{- define "ovn-dhcp-ipam.staticRanges" -}}
{{- range $i, $item := . -}}
{{- if $item.range -}}
  {{- $subnet := split "/" $item.subnet -}}
  {{- $length := atoi $subnet._1 -}}
  {{- $network := include "ovn-dhcp-ipam.networkPart" (list $subnet._0 $length) -}}
  {{- $range := split "/" $item.range -}}
  {{- $isWider := and $range._1 (lt (atoi $range._1) $length) -}}
  {{- range splitList "-" $range._0 -}}
    {{- if or $isWider (ne $network (include "ovn-dhcp-ipam.networkPart" (list . $length))) -}}
      {{- fail (printf "staticRanges[%d].subnet: %q must contain the range %s" $i $item.subnet $item.range) -}}
    {{- end -}}
  {{- end -}}
  {{- if and $item.gateway (ne $network (include "ovn-dhcp-ipam.networkPart" (list ($item.gateway | default "") $length))) -}}
    {{- fail (printf "staticRanges[%d].gateway: %q must be in the subnet %s" $i $item.gateway $item.subnet) -}}
  {{- end -}}
{{- end -}}
{{- end -}}
{{- printf "--static-ranges=%s" (toJson .) | quote -}}
{{- end }}
