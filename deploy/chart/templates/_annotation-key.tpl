{{/* The annotation's key that the values give the controller. It is empty if the installation chooses. */}}
{{- define "ovn-dhcp-ipam.annotationKey" -}}
{{- include "ovn-dhcp-ipam.flagValue" (list .Values.controller.args "--annotation-key") | default .Values.annotationKey | default "" }}
{{- end }}

{{- /*
"true" if the cluster has an installation that shares OVN-Kubernetes' annotation. If the record of that is lost, the controllers' Leases tell.
With "helm template", lookup finds nothing, and Release.IsInstall is true even for an upgrade.
*/}}
{{- define "ovn-dhcp-ipam.sharesKey" -}}
{{- $namespace := include "ovn-dhcp-ipam.namespace" . }}
{{- $key := dig "data" "annotation-key" "" (lookup "v1" "ConfigMap" $namespace "ovn-dhcp-ipam-installation") }}
{{- $isElected := false }}
{{- $hasOwnKey := false }}
{{- if not $key }}
{{- range (lookup "coordination.k8s.io/v1" "Lease" $namespace "").items }}
{{- if hasPrefix "ovn-dhcp-ipam-controller" .metadata.name }}{{ $isElected = true }}{{ end }}
{{- if eq (dig "metadata" "labels" "ovn-dhcp-ipam/own-annotation" "" .) "true" }}{{ $hasOwnKey = true }}{{ end }}
{{- end }}
{{- end }}
{{- if or (eq $key "k8s.ovn.org/pod-networks") (and $isElected (not $hasOwnKey)) }}true{{ end }}
{{- end }}

{{- /*
The only annotation that the admission policies let the daemons write. It is empty if they may write both.
Daemons that share OVN-Kubernetes' annotation get no limit from the cluster, so that an administrator can still edit the record.
*/}}
{{- define "ovn-dhcp-ipam.installationKey" -}}
{{- $key := include "ovn-dhcp-ipam.annotationKey" . }}
{{- if and (not $key) (include "ovn-dhcp-ipam.isBeside" .) (not (include "ovn-dhcp-ipam.sharesKey" .)) }}
{{- $key = "ovn-dhcp-ipam/pod-networks" }}
{{- end }}
{{- $key }}
{{- end }}
