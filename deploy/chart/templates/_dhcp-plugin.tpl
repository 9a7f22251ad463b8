{{- /* "true" if the chart runs the daemon of the CNI dhcp plugin beside the node daemon. It is empty otherwise. */}}
{{- define "ovn-dhcp-ipam.runsPluginDaemon" -}}
{{- $plugin := .Values.dhcpPlugin | default dict }}
{{- if ternary $plugin.daemon $plugin.enabled (kindIs "bool" $plugin.daemon) }}true{{ end }}
{{- end }}

{{- /*
The path at which the node daemon's container needs the host's CNI plugins. It is empty if the daemon calls none.
After delegation has been turned off, the node daemon still calls the plugin to release the leases of older pods.
*/}}
{{- define "ovn-dhcp-ipam.pluginMountPath" -}}
{{- $default := "/opt/cni/bin" }}
{{- $cniBin := (.Values.paths).cniBin | default $default | clean }}
{{- $client := include "ovn-dhcp-ipam.flagValue" (list .Values.node.args "--dhcp") }}
{{- if has (dir $client) (list $default $cniBin) }}
{{- dir $client }}
{{- else if or (eq $client "external") (.Values.dhcpPlugin).enabled (include "ovn-dhcp-ipam.runsPluginDaemon" .) }}
{{- $default }}
{{- end }}
{{- end }}
