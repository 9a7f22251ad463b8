{{/* The annotation's key that the values give the controller. It is empty if the installation chooses. */}}
{{- define "ovn-dhcp-ipam.annotationKey" -}}
{{- include "ovn-dhcp-ipam.flagValue" (list .Values.controller.args "--annotation-key") | default .Values.annotationKey | default "" }}
{{- end }}

{{- /*
The key that the controller has recorded, or that it is going to choose in a cluster without a trace of an earlier installation.
It is empty if the chart can't tell. With "helm template", lookup finds nothing, and Release.IsInstall is true even for an upgrade.
*/}}
{{- define "ovn-dhcp-ipam.keyInCluster" -}}
{{- $namespace := include "ovn-dhcp-ipam.namespace" . }}
{{- $key := dig "data" "annotation-key" "" (lookup "v1" "ConfigMap" $namespace "ovn-dhcp-ipam-installation") }}
{{- if and (not $key) (lookup "v1" "Namespace" "" "kube-system") }}
{{- $key = "ovn-dhcp-ipam/pod-networks" }}
{{- range (lookup "coordination.k8s.io/v1" "Lease" $namespace "").items }}
{{- if hasPrefix "ovn-dhcp-ipam-controller" .metadata.name }}{{ $key = "" }}{{ end }}
{{- end }}
{{- /* Pods outlive the removal of an installation. Their networks stand in for them, since a cluster can have too many pods to list. */}}
{{- if .Capabilities.APIVersions.Has "k8s.cni.cncf.io/v1/NetworkAttachmentDefinition" }}
{{- $type := include "ovn-dhcp-ipam.flagValue" (list .Values.controller.args "--plugin-type") | default "ovn-dhcp" }}
{{- range (lookup "k8s.cni.cncf.io/v1" "NetworkAttachmentDefinition" "" "").items }}
{{- if contains (quote $type) (dig "spec" "config" "" .) }}{{ $key = "" }}{{ end }}
{{- end }}
{{- end }}
{{- end }}
{{- /* The key becomes part of an expression, so the ConfigMap's text is never passed on unchecked. */}}
{{- if has $key (list "k8s.ovn.org/pod-networks" "ovn-dhcp-ipam/pod-networks") }}{{ $key }}{{ end }}
{{- end }}

{{- /*
The only annotation that the admission policies let the daemons write. It is empty if they may write both.
Daemons that share OVN-Kubernetes' annotation get no limit from the cluster, so that an administrator can still edit the record.
*/}}
{{- define "ovn-dhcp-ipam.installationKey" -}}
{{- $key := include "ovn-dhcp-ipam.annotationKey" . }}
{{- if and (not $key) (include "ovn-dhcp-ipam.isBeside" .) }}
{{- $key = include "ovn-dhcp-ipam.keyInCluster" . | replace "k8s.ovn.org/pod-networks" "" }}
{{- end }}
{{- $key }}
{{- end }}
