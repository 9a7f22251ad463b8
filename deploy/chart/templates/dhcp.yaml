{{- $alone := eq (include "ovn-dhcp-ipam.form" .) "dhcp" }}
{{- if $alone }}
{{- if .Values.vmLabelPrefixes }}
{{- fail "vmLabelPrefixes is for the controller, which the form dhcp doesn't have" }}
{{- end }}
{{- if .Values.updateNetworkStatus }}
{{- fail "updateNetworkStatus is for the node daemon, which the form dhcp doesn't have" }}
{{- end }}
{{- if (.Values.vfio).enabled }}
{{- fail "vfio.enabled is for the node daemon, which the form dhcp doesn't have" }}
{{- end }}
{{- if kindIs "slice" .Values.sharedNetworks }}
{{- fail "sharedNetworks is for the node daemon, which the form dhcp doesn't have" }}
{{- end }}
{{- if .Values.metricsCertificate }}
{{- fail "metricsCertificate is for the node daemon, which the form dhcp doesn't have" }}
{{- end }}
{{- /* This form has no observer, so only a list of all, as in values-minimal.yaml, is true of it. */}}
{{- with .Values.node.disabledObservers }}
{{- $all := ($.Files.Get "values-minimal.yaml" | fromYaml).node.disabledObservers }}
{{- if ne (len (uniq .)) (len $all) }}
{{- fail "node.disabledObservers is for the node daemon, which the form dhcp doesn't have" }}
{{- end }}
{{- end }}
{{- range $name, $value := .Values.dhcpPlugin }}
{{- if $value }}
{{- fail (printf "dhcpPlugin.%s is for the forms with a node daemon; in the form dhcp, the values below \"node\" configure the DHCP daemon" $name) }}
{{- end }}
{{- end }}
{{- end }}
{{- if or $alone (include "ovn-dhcp-ipam.runsPluginDaemon" .) }}
{{- $section := ternary "node" "dhcpPlugin" $alone }}
{{- $daemon := get .Values $section }}
{{- include "ovn-dhcp-ipam.checkArgs" (list . "dhcp" $section) }}
{{- $args := $daemon.args | default list }}
{{- $mounts := dict }}
{{- if not (include "ovn-dhcp-ipam.flagValue" (list $args "--socket")) }}
{{- $_ := set $mounts "/var/run/cni" (dict) }}
{{- end }}
{{- include "ovn-dhcp-ipam.addNetnsMount" (list $mounts .Values) }}
{{- include "ovn-dhcp-ipam.addArgumentMounts" (list $mounts $args) }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: ovn-dhcp-ipam-dhcp
  namespace: {{ include "ovn-dhcp-ipam.namespace" $ | quote }}
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: ovn-dhcp-ipam-dhcp}
  # A daemon that can't see the pods' network namespaces exits at once, and that must stop the rollout.
  minReadySeconds: 10
  {{- include "ovn-dhcp-ipam.daemonSetStrategy" (list . $section) | nindent 2 }}
  template:
    metadata:
      {{- include "ovn-dhcp-ipam.podMetadata" (list . $section "ovn-dhcp-ipam-dhcp" (dict)) | nindent 6 }}
    spec:
      {{- if .Values.securityContextConstraints }}
      serviceAccountName: ovn-dhcp-ipam-node
      {{- end }}
      automountServiceAccountToken: false
      hostNetwork: true
      priorityClassName: {{ .Values.node.priorityClassName | default "system-node-critical" | quote }}
      {{- include "ovn-dhcp-ipam.nodePod" . | nindent 6 }}
      {{- /* This daemon needs no Open vSwitch, and serves OVN-Kubernetes' DHCP networks on the hosts of DPUs. */}}
      {{- with .Values.node.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      terminationGracePeriodSeconds: 40
      containers:
      - name: dhcp
        {{- include "ovn-dhcp-ipam.image" . | nindent 8 }}
        args:
        - dhcp
        - --socket=/var/run/cni/dhcp.sock
        {{- with $args }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        terminationMessagePolicy: FallbackToLogsOnError
        {{- with include "ovn-dhcp-ipam.extraEnv" (list . $section) }}
        env: {{- trim . | nindent 8 }}
        {{- end }}
        resources: {{- include "ovn-dhcp-ipam.resources" (list $daemon.resources (dict "cpu" "10m" "memory" "45Mi")) | nindent 10 }}
        securityContext:
          runAsUser: 0
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL], add: [NET_ADMIN, NET_RAW, SYS_ADMIN]}
          seccompProfile: {type: RuntimeDefault}
        volumeMounts:
        {{- include "ovn-dhcp-ipam.volumeMounts" $mounts | trim | nindent 8 }}
        - {name: state, mountPath: /var/lib/ovn-dhcp-ipam}
      volumes:
      {{- include "ovn-dhcp-ipam.volumes" $mounts | trim | nindent 6 }}
      - name: state
        hostPath: {path: /var/lib/ovn-dhcp-ipam, type: DirectoryOrCreate}
{{- end }}
