{{- /*
The resources of a container, given the user's and the default requests. A resource gets its default request only if the
user has set neither a request nor a limit, because Kubernetes requests the limit then.
*/}}
{{- define "ovn-dhcp-ipam.resources" -}}
{{- $resources := first . | default dict | deepCopy }}
{{- $requests := $resources.requests | default dict }}
{{- range $name, $amount := last . }}
{{- if not (or (hasKey $requests $name) (hasKey ($resources.limits | default dict) $name)) }}
{{- $_ := set $resources "requests" (set $requests $name $amount) }}
{{- end }}
{{- end }}
{{- toYaml $resources }}
{{- end }}

{{- /* The resources of a container that has the usual default requests, given the user's. */}}
{{- define "ovn-dhcp-ipam.daemonResources" -}}
{{- include "ovn-dhcp-ipam.resources" (list . (dict "cpu" "10m" "memory" "60Mi")) }}
{{- end }}

{{- /*
The resources of each of the node daemon's sidecars, given the values below "node". By default it has the daemon's limits, which a quota
may demand of every container. It doesn't get the daemon's requests, because the pod would then reserve them twice.
*/}}
{{- define "ovn-dhcp-ipam.sidecarResources" -}}
{{- $requests := dict "cpu" "1m" "memory" "10Mi" }}
{{- $default := dict "requests" $requests }}
{{- with pick ((.resources).limits | default dict) "cpu" "memory" }}
{{- $_ := set $default "limits" . }}
{{- end }}
{{- include "ovn-dhcp-ipam.resources" (list (.sidecarResources | default $default) $requests) }}
{{- end }}

{{- /*
The user's variables as items of a container's env, given the context and the daemon's section of the values.
Those of the section replace general ones of the same name, because server-side apply rejects a name that appears twice.
*/}}
{{- define "ovn-dhcp-ipam.extraEnv" -}}
{{- $values := (first .).Values }}
{{- $section := last . }}
{{- $reserved := list "INSTALLATION_FORM" "NAMESPACE" "NODE_NAME" "OVN_NB_DB" "OVN_SB_DB" }}
{{- $names := list }}
{{- $variables := dict }}
{{- range $source := list (list "extraEnv" $values.extraEnv) (list (print $section ".extraEnv") (get $values $section | default dict).extraEnv) }}
{{- range $i, $variable := last $source }}
{{- if has $variable.name $reserved }}
{{- fail (printf "%s[%d].name: the chart sets %s itself, from the values form, namespaceOverride and databases or from the pod" (first $source) $i $variable.name) }}
{{- end }}
{{- $names = append $names $variable.name }}
{{- $_ := set $variables $variable.name $variable }}
{{- end }}
{{- end }}
{{- range uniq $names }}
- {{ toJson (get $variables .) }}
{{- end }}
{{- end }}

{{- /* The field updateStrategy of a DaemonSet, given the context and the daemon's section of the values. */}}
{{- define "ovn-dhcp-ipam.daemonSetStrategy" -}}
{{- $field := print (last .) ".updateStrategy" }}
{{- $strategy := (get (first .).Values (last .) | default dict).updateStrategy | default dict }}
{{- $type := $strategy.type | default "RollingUpdate" }}
{{- $rolling := $strategy.rollingUpdate | default dict }}
{{- $unavailable := dig "maxUnavailable" "10%" $rolling }}
{{- $none := list "0" "0%" }}
{{- if eq $type "Recreate" }}
{{- fail (printf "%s.type: %q must be RollingUpdate or OnDelete, because this daemon is a DaemonSet" $field $type) }}
{{- else if not (has (dig "maxSurge" 0 $rolling | toString) $none) }}
{{- fail (printf "%s.rollingUpdate.maxSurge: %v must be 0, because a node can run only one such daemon at a time" $field $rolling.maxSurge) }}
{{- else if has (toString $unavailable) $none }}
{{- fail (printf "%s.rollingUpdate.maxUnavailable: %v must be more than 0, because a node's old daemon stops before the new one starts" $field $unavailable) }}
{{- end -}}
updateStrategy:
  type: {{ $type }}
  {{- if eq $type "RollingUpdate" }}
  # Never set maxSurge, because two such daemons can't share a node's directory with the DHCP leases, or its OVN zone.
  rollingUpdate: {maxUnavailable: {{ toJson $unavailable }}}
  {{- end }}
{{- end }}

{{- /* The field strategy of a Deployment, given the context and the daemon's section of the values. */}}
{{- define "ovn-dhcp-ipam.deploymentStrategy" -}}
{{- $strategy := (get (first .).Values (last .) | default dict).updateStrategy | default dict }}
{{- $type := $strategy.type | default "RollingUpdate" }}
{{- if eq $type "OnDelete" }}
{{- fail (printf "%s.updateStrategy.type: %q must be RollingUpdate or Recreate, because this daemon is a Deployment" (last .) $type) }}
{{- end -}}
{{- /* These are Kubernetes' defaults. Server-side apply can change the type to Recreate only if it has set them itself. */ -}}
{{- $rolling := $strategy.rollingUpdate | default dict -}}
strategy:
  type: {{ $type }}
  {{- if eq $type "RollingUpdate" }}
  rollingUpdate: {maxSurge: {{ dig "maxSurge" "25%" $rolling | toJson }}, maxUnavailable: {{ dig "maxUnavailable" "25%" $rolling | toJson }}}
  {{- end }}
{{- end }}
