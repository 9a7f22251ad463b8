{{- $services := .Values.services | default dict }}
{{- if $services.enabled }}
{{- if eq (include "ovn-dhcp-ipam.form" .) "dhcp" }}
{{- fail "services.enabled needs the node daemon's annotations, which the form dhcp doesn't have" }}
{{- end }}
{{- include "ovn-dhcp-ipam.checkArgs" (list . "services" "services") }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ovn-dhcp-ipam-services
  namespace: {{ include "ovn-dhcp-ipam.namespace" $ | quote }}
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  replicas: {{ dig "replicas" 2 $services | int }}
  selector:
    matchLabels: {app.kubernetes.io/name: ovn-dhcp-ipam-services}
  {{- include "ovn-dhcp-ipam.deploymentStrategy" (list . "services") | nindent 2 }}
  template:
    metadata:
      {{- include "ovn-dhcp-ipam.podMetadata" (list . "services" "ovn-dhcp-ipam-services" (dict "ovn-dhcp-ipam/admission-bindings" "ovn-dhcp-ipam-services")) | nindent 6 }}
    spec:
      serviceAccountName: ovn-dhcp-ipam-services
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      priorityClassName: {{ $services.priorityClassName | default "system-cluster-critical" | quote }}
      nodeSelector: {{ include "ovn-dhcp-ipam.nodeSelector" $services.nodeSelector }}
      tolerations:
        {{- if hasKey $services "tolerations" }}
        {{- toYaml $services.tolerations | nindent 8 }}
        {{- else }}
        - {key: node-role.kubernetes.io/control-plane, operator: Exists, effect: NoSchedule}
        - {key: node-role.kubernetes.io/master, operator: Exists, effect: NoSchedule} # OpenShift has this taint instead
        {{- end }}
      affinity:
        {{- if hasKey $services "affinity" }}
        {{- toYaml $services.affinity | nindent 8 }}
        {{- else }}
        nodeAffinity:
          # Prefer control plane nodes, because root on a node can use the service account token of this pod.
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            preference:
              matchExpressions: [{key: node-role.kubernetes.io/control-plane, operator: Exists}]
        {{- end }}
      topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels: {app.kubernetes.io/name: ovn-dhcp-ipam-services}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: services
        {{- include "ovn-dhcp-ipam.container" (list . $services.resources) | nindent 8 }}
        args:
        - services
        - --metrics-bind-address=:9410
        {{- with .Values.annotationKey }}
        - --annotation-key={{ . }}
        {{- end }}
        {{- with .Values.staticRanges }}
        - {{ include "ovn-dhcp-ipam.staticRanges" . }}
        {{- end }}
        {{- with $services.args }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        env:
        {{- include "ovn-dhcp-ipam.env" . | nindent 8 }}
        {{- with include "ovn-dhcp-ipam.extraEnv" (list . "services") }}{{ trim . | nindent 8 }}{{ end }}
        securityContext:
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
{{- end }}
