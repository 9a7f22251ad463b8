{{- /*
"helm upgrade --reuse-values" ignores values.yaml, and uses that of the installed chart. So a value that
values.schema.json doesn't require may be missing, and the templates repeat its default.
*/}}

{{- /*
The form of the installation. "overlay" is the previous name of "form". The values files set "defaultForm" and neither
of these, so that a user can override their form by either name.
*/}}
{{- define "ovn-dhcp-ipam.form" -}}
{{- $form := .Values.form -}}
{{- $overlay := .Values.overlay -}}
{{- if and $form $overlay (ne $form $overlay) -}}
{{- fail (printf "form is %q, but overlay, its previous name, is %q: set only form, and add --set overlay= if you reuse the values of an earlier release" $form $overlay) -}}
{{- end -}}
{{- coalesce $form $overlay .Values.defaultForm "in-place" -}}
{{- end }}

{{- /* The fields of a container that name its image. The name has quotes only if it needs them, since scripts replace it in install.yaml. */}}
{{- define "ovn-dhcp-ipam.image" -}}
{{- $image := .Values.image -}}
{{- if regexMatch "^[^@]*:[^/@]*$" $image.repository -}}
{{- fail (printf "image.repository: %q has a tag, which belongs in image.tag" $image.repository) -}}
{{- end -}}
image: {{ printf "%s:%s" $image.repository ($image.tag | default .Chart.AppVersion) | toYaml }}
{{- if ne $image.pullPolicy "IfNotPresent" }}
imagePullPolicy: {{ $image.pullPolicy }}
{{- end }}
{{- end }}

{{- /* The variables by which a container checks that the form fits the cluster. */}}
{{- define "ovn-dhcp-ipam.env" -}}
- {name: INSTALLATION_FORM, value: {{ include "ovn-dhcp-ipam.form" . }}}
- name: NAMESPACE
  valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
{{- end }}

{{- /* The nodeSelector of a pod, given the user's. */}}
{{- define "ovn-dhcp-ipam.nodeSelector" -}}
{{- merge (dict) (. | default dict) (dict "kubernetes.io/os" "linux") | toJson }}
{{- end }}

{{- /*
The affinity of the node daemon and the zones' controllers: the user's, with each required term also excluding DPUs and their hosts.
OVN-Kubernetes and OpenShift each have a label for either kind of node. If the user's values name one of the two, they decide about that kind.
*/}}
{{- define "ovn-dhcp-ipam.affinityWithoutDPUs" -}}
{{- $affinity := .Values.node.affinity | default dict | deepCopy }}
{{- $field := "requiredDuringSchedulingIgnoredDuringExecution" }}
{{- $own := (dig "nodeAffinity" $field (dict) $affinity | default dict).nodeSelectorTerms }}
{{- $terms := $own | default (list (dict)) }}
{{- $named := toJson (list $terms .Values.node.nodeSelector) }}
{{- range $label := list "k8s.ovn.org/dpu-host" "k8s.ovn.org/dpu" "network.operator.openshift.io/dpu-host" "network.operator.openshift.io/dpu" }}
{{- if not (regexMatch (printf `"(k8s\.ovn\.org|network\.operator\.openshift\.io)/%s"` (base $label)) $named) }}
{{- range $terms }}
{{- /* An empty term of the user's matches no node, and has to stay empty. */}}
{{- if or (not $own) .matchExpressions .matchFields }}
{{- $_ := set . "matchExpressions" (append (.matchExpressions | default list) (dict "key" $label "operator" "DoesNotExist")) }}
{{- end }}
{{- end }}
{{- $_ := set $affinity "nodeAffinity" (set ($affinity.nodeAffinity | default dict) $field (dict "nodeSelectorTerms" $terms)) }}
{{- end }}
{{- end }}
{{- toYaml $affinity }}
{{- end }}

{{- /* The fields that the pods of all DaemonSets share, except their affinity. */}}
{{- define "ovn-dhcp-ipam.nodePod" -}}
{{- $node := .Values.node -}}
nodeSelector: {{ include "ovn-dhcp-ipam.nodeSelector" $node.nodeSelector }}
{{- if hasKey $node "tolerations" }}
tolerations: {{- toYaml $node.tolerations | nindent 2 }}
{{- else }}
tolerations: [{operator: Exists}]
{{- end }}
{{- with .Values.imagePullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.seLinuxOptions }}
securityContext:
  seLinuxOptions: {{- toYaml . | nindent 4 }}
{{- end }}
{{- end }}

{{- /* The fields that the containers of both kinds of controller share. */}}
{{- define "ovn-dhcp-ipam.controllerContainer" -}}
{{ include "ovn-dhcp-ipam.container" (list . .Values.controller.resources) }}
{{- end }}

{{- /* The same for any container with a controller's port, given the context and the user's resources. */}}
{{- define "ovn-dhcp-ipam.container" -}}
{{ include "ovn-dhcp-ipam.image" (first .) }}
terminationMessagePolicy: FallbackToLogsOnError
ports:
- {name: metrics, containerPort: 9410}
readinessProbe:
  httpGet: {port: metrics, path: /readyz}
  periodSeconds: 5
livenessProbe:
  httpGet: {port: metrics, path: /livez}
  periodSeconds: 10
  failureThreshold: 6
resources: {{- include "ovn-dhcp-ipam.daemonResources" (last .) | nindent 2 }}
{{- end }}

{{- /*
The host and port of the node daemon's /livez, given node.args and the local port. The arguments can move it, or turn it off. The
result is empty unless it is known where the daemon listens, since a probe of another port would restart a sound daemon.
*/}}
{{- define "ovn-dhcp-ipam.nodeLivenessTarget" -}}
{{- $flag := "--metrics-bind-address" }}
{{- $args := prepend (first . | default list) (printf "%s=127.0.0.1:%v" $flag (last .)) }}
{{- $address := include "ovn-dhcp-ipam.flagValue" (list $args $flag) }}
{{- if regexMatch "^[^$]*:[1-9][0-9]*$" $address }}
{{- $host := regexReplaceAll ":[0-9]+$" $address "" | trimAll "[]" }}
{{- if has $host (list "" "0.0.0.0" "::" "127.0.0.1") }}host: 127.0.0.1{{ else }}host: {{ quote $host }}{{ end }}, port: {{ regexFind "[0-9]+$" $address }}
{{- end }}
{{- end }}

{{/* Not empty if OVN-Kubernetes keeps its plugin type, and generates the NADs of user-defined networks. */}}
{{- define "ovn-dhcp-ipam.isBeside" -}}
{{- if has (include "ovn-dhcp-ipam.form" .) (list "beside-ovn-kubernetes" "interconnect") }}true{{ end }}
{{- end }}

{{/* The API version of MutatingAdmissionPolicy, or nothing if the cluster lacks it. */}}
{{- define "ovn-dhcp-ipam.mutatingPolicyAPI" -}}
{{- if .Capabilities.APIVersions.Has "admissionregistration.k8s.io/v1/MutatingAdmissionPolicy" }}admissionregistration.k8s.io/v1
{{- else if .Capabilities.APIVersions.Has "admissionregistration.k8s.io/v1beta1/MutatingAdmissionPolicy" }}admissionregistration.k8s.io/v1beta1
{{- end }}
{{- end }}

{{/* "true" unless the values turn off the rights for a feature, or the observer of that name, given the context and the feature. */}}
{{- define "ovn-dhcp-ipam.hasRight" -}}
{{- $values := (first .).Values }}
{{- $isDisabled := has (last .) ($values.node.disabledObservers | default list) }}
{{- if and (dig (last .) true ($values.rights | default dict)) (not $isDisabled) }}true{{ end }}
{{- end }}

{{/* "true" unless the values keep the node daemon from updating Multus' network-status. */}}
{{- define "ovn-dhcp-ipam.updatesNetworkStatus" -}}
{{- if ne (toString .Values.updateNetworkStatus) "false" }}true{{ end }}
{{- end }}
