{{- if eq .Values.overlay "dhcp" }}
{{- if (.Values.vfio).enabled }}
{{- fail "vfio.enabled is for the node daemon, which the overlay dhcp doesn't have" }}
{{- end }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: ovn-dhcp-ipam-dhcp
  namespace: {{ quote .Release.Namespace }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: ovn-dhcp-ipam-dhcp}
  updateStrategy:
    type: RollingUpdate
    # Never maxSurge: two daemons can't have one state directory.
    rollingUpdate: {maxUnavailable: 10%}
  template:
    metadata:
      labels: {app.kubernetes.io/name: ovn-dhcp-ipam-dhcp}
    spec:
      {{- if .Values.securityContextConstraints }}
      serviceAccountName: ovn-dhcp-ipam-node
      {{- end }}
      automountServiceAccountToken: false
      hostNetwork: true
      priorityClassName: {{ .Values.node.priorityClassName | default "system-node-critical" | quote }}
      {{- include "ovn-dhcp-ipam.nodePod" . | nindent 6 }}
      terminationGracePeriodSeconds: 40
      containers:
      - name: dhcp
        {{- include "ovn-dhcp-ipam.image" . | nindent 8 }}
        args:
        - dhcp
        - --socket=/var/run/cni/dhcp.sock
        {{- with .Values.node.args }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        resources:
          {{- with .Values.node.resources }}
          {{- toYaml . | nindent 10 }}
          {{- else }}
          requests: {cpu: 10m, memory: 45Mi}
          {{- end }}
        securityContext:
          runAsUser: 0
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL], add: [NET_ADMIN, NET_RAW, SYS_ADMIN]}
          seccompProfile: {type: RuntimeDefault}
        volumeMounts:
        - {name: run, mountPath: /var/run, mountPropagation: HostToContainer}
        - {name: state, mountPath: /var/lib/ovn-dhcp-ipam}
      volumes:
      - name: run
        hostPath: {path: /var/run, type: Directory}
      - name: state
        hostPath: {path: /var/lib/ovn-dhcp-ipam, type: DirectoryOrCreate}
{{- end }}
