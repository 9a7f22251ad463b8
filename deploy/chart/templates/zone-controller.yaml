{{- if eq (include "ovn-dhcp-ipam.form" .) "interconnect" }}
{{- range list "replicas" "nodeSelector" "tolerations" "affinity" }}
{{- if get $.Values.controller . }}
{{- fail (printf "controller.%s: with the form interconnect, a controller runs wherever a node daemon does; the values below \"node\" place both" .) }}
{{- end }}
{{- end }}
{{- include "ovn-dhcp-ipam.checkArgs" (list . "controller" "controller") }}
{{- $ovnRun := (.Values.paths).ovnRun | default "/var/run/openvswitch" }}
{{- $args := .Values.controller.args }}
{{- /* If the user's arguments name a database, the pod must not wait for a directory that the host may lack. */}}
{{- $nb := include "ovn-dhcp-ipam.flagValue" (list $args "--nb") }}
{{- $sb := include "ovn-dhcp-ipam.flagValue" (list $args "--sb") }}
{{- $usesOVNRun := or (not $nb) (not $sb) (contains "/host/ovn" (join " " $args)) }}
{{- $mounts := dict }}
{{- include "ovn-dhcp-ipam.addArgumentMounts" (list $mounts $args) }}
{{- range $path, $mount := $mounts }}
{{- /* The runtime can't mount the service account's token inside a read-only directory. */}}
{{- $_ := set $mount "readOnly" (not (hasPrefix (printf "%s/" $path) "/var/run/secrets/")) }}
{{- end }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: ovn-dhcp-ipam-controller
  namespace: {{ include "ovn-dhcp-ipam.namespace" $ | quote }}
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: ovn-dhcp-ipam-controller}
  {{- include "ovn-dhcp-ipam.daemonSetStrategy" (list . "controller") | nindent 2 }}
  template:
    metadata:
      {{- include "ovn-dhcp-ipam.podMetadata" (list . "controller" "ovn-dhcp-ipam-controller" (dict)) | nindent 6 }}
    spec:
      serviceAccountName: ovn-dhcp-ipam-controller
      priorityClassName: {{ .Values.controller.priorityClassName | default "system-node-critical" | quote }}
      {{- include "ovn-dhcp-ipam.nodePod" . | nindent 6 }}
      # The pod avoids DPUs and their hosts, because the Open vSwitch of such a host runs on its DPU.
      affinity: {{- include "ovn-dhcp-ipam.affinityWithoutDPUs" . | nindent 8 }}
      containers:
      - name: controller
        {{- include "ovn-dhcp-ipam.controllerContainer" . | nindent 8 }}
        args:
        - controller
        - --plugin-type=ovn-dhcp
        - --networks=false
        - --zone=$(NODE_NAME)
        # No leader election is needed, because the DaemonSet stops a node's old pod before it starts the new one.
        - --leader-elect=false
        - --leader-elect-resource-namespace=$(NAMESPACE)
        - --metrics-bind-address=:9410
        - --nb=unix:/host/ovn/ovnnb_db.sock
        - --sb=unix:/host/ovn/ovnsb_db.sock
        {{- with .Values.annotationKey }}
        - --annotation-key={{ . }}
        {{- end }}
        {{- with .Values.controller.aclLoggingRateLimit }}
        - --acl-logging-rate-limit={{ int . }}
        {{- end }}
        {{- with .Values.staticRanges }}
        - {{ include "ovn-dhcp-ipam.staticRanges" . }}
        {{- end }}
        {{- with .Values.vmLabelPrefixes }}
        - {{ include "ovn-dhcp-ipam.vmLabelPrefixes" . }}
        {{- end }}
        {{- with .Values.controller.args }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        env:
        {{- include "ovn-dhcp-ipam.env" . | nindent 8 }}
        - name: NODE_NAME
          valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
        {{- with include "ovn-dhcp-ipam.extraEnv" (list . "controller") }}{{ trim . | nindent 8 }}{{ end }}
        securityContext:
          runAsUser: 0 # only root can open the sockets of OVN's databases
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
          capabilities:
            drop: [ALL]
            {{- if .Values.nonRootSockets }}
            add: [DAC_OVERRIDE]
            {{- end }}
          seccompProfile: {type: RuntimeDefault}
        volumeMounts:
        {{- if $usesOVNRun }}
        - {name: ovn, mountPath: /host/ovn, readOnly: true}
        {{- end }}
        {{- with $mounts }}
        {{- include "ovn-dhcp-ipam.volumeMounts" . | trim | nindent 8 }}
        {{- end }}
      volumes:
      {{- if $usesOVNRun }}
      # OVN-Kubernetes puts OVN's sockets in this directory of the host.
      - name: ovn
        hostPath: {path: {{ clean $ovnRun }}, type: {{ if or $nb $sb }}DirectoryOrCreate{{ else }}Directory{{ end }}}
      {{- end }}
      {{- with $mounts }}
      {{- include "ovn-dhcp-ipam.volumes" . | trim | nindent 6 }}
      {{- end }}
{{- end }}
