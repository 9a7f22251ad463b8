{{- if eq (include "ovn-dhcp-ipam.form" .) "interconnect" }}
{{- $installer := .Values.crdInstaller | default dict }}
# One pod installs the CRD of NetworkGrant, so that the controllers on all nodes don't need the right to change it.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: ovn-dhcp-ipam-crd
  namespace: {{ include "ovn-dhcp-ipam.namespace" $ | quote }}
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ovn-dhcp-ipam-crd
  namespace: {{ include "ovn-dhcp-ipam.namespace" $ | quote }}
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: ovn-dhcp-ipam-crd}
  template:
    metadata:
      {{- include "ovn-dhcp-ipam.podMetadata" (list . "crdInstaller" "ovn-dhcp-ipam-crd" (dict)) | nindent 6 }}
    spec:
      serviceAccountName: ovn-dhcp-ipam-crd
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      nodeSelector: {{ include "ovn-dhcp-ipam.nodeSelector" $installer.nodeSelector }}
      tolerations:
      - {key: node-role.kubernetes.io/control-plane, operator: Exists, effect: NoSchedule}
      - {key: node-role.kubernetes.io/master, operator: Exists, effect: NoSchedule} # OpenShift has this taint instead
      {{- with $installer.tolerations }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
      affinity:
        nodeAffinity:
          # Prefer control plane nodes, because root on a node can use the service account token of this pod.
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            preference:
              matchExpressions: [{key: node-role.kubernetes.io/control-plane, operator: Exists}]
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: crd
        {{- include "ovn-dhcp-ipam.container" (list . ($installer.resources | default .Values.controller.resources)) | nindent 8 }}
        args:
        - crd
        - --metrics-bind-address=:9410
        {{- with include "ovn-dhcp-ipam.extraEnv" (list . "crdInstaller") }}
        env: {{- trim . | nindent 8 }}
        {{- end }}
        securityContext:
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
{{- end }}
