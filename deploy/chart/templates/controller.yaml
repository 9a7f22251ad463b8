{{- if has (include "ovn-dhcp-ipam.form" .) (list "in-place" "beside-ovn-kubernetes") }}
{{- include "ovn-dhcp-ipam.checkArgs" (list . "controller" "controller") }}
{{- $controller := .Values.controller }}
{{- $replicas := dig "replicas" 2 $controller | int }}
{{- $annotations := dict }}
{{- if .Values.databases.northbound }}
{{- /* This checksum restarts the controllers when the addresses of the databases change. */}}
{{- $_ := set $annotations "ovn-dhcp-ipam/databases" (toJson .Values.databases | sha256sum) }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ovn-dhcp-ipam-controller
  namespace: {{ include "ovn-dhcp-ipam.namespace" $ | quote }}
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  replicas: {{ $replicas }}
  selector:
    matchLabels: {app.kubernetes.io/name: ovn-dhcp-ipam-controller}
  {{- include "ovn-dhcp-ipam.deploymentStrategy" (list . "controller") | nindent 2 }}
  template:
    metadata:
      {{- include "ovn-dhcp-ipam.podMetadata" (list . "controller" "ovn-dhcp-ipam-controller" $annotations) | nindent 6 }}
    spec:
      serviceAccountName: ovn-dhcp-ipam-controller
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      priorityClassName: {{ $controller.priorityClassName | default "system-cluster-critical" | quote }}
      nodeSelector: {{ include "ovn-dhcp-ipam.nodeSelector" $controller.nodeSelector }}
      tolerations:
        {{- if hasKey $controller "tolerations" }}
        {{- toYaml $controller.tolerations | nindent 8 }}
        {{- else }}
        - {key: node-role.kubernetes.io/control-plane, operator: Exists, effect: NoSchedule}
        - {key: node-role.kubernetes.io/master, operator: Exists, effect: NoSchedule} # OpenShift has this taint instead
        {{- end }}
      affinity:
        {{- if hasKey $controller "affinity" }}
        {{- toYaml $controller.affinity | nindent 8 }}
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
          matchLabels: {app.kubernetes.io/name: ovn-dhcp-ipam-controller}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: controller
        {{- include "ovn-dhcp-ipam.controllerContainer" . | nindent 8 }}
        args:
        - controller
        - --leader-elect-resource-namespace=$(NAMESPACE)
        - --metrics-bind-address=:9410
        - --nb-client-privkey=/etc/ovn-databases/tls.key
        - --nb-client-cert=/etc/ovn-databases/tls.crt
        - --nb-client-cacert=/etc/ovn-databases/ca.crt
        {{- if eq (include "ovn-dhcp-ipam.form" .) "beside-ovn-kubernetes" }}
        - --networks=false
        - --plugin-type=ovn-dhcp
        {{- end }}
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
        # The addresses of OVN's databases, in the format of "ovn-nbctl --db". The pod doesn't start
        # until the ConfigMap ovn-databases exists.
        - name: OVN_NB_DB
          valueFrom: {configMapKeyRef: {name: ovn-databases, key: OVN_NB_DB}}
        - name: OVN_SB_DB
          valueFrom: {configMapKeyRef: {name: ovn-databases, key: OVN_SB_DB, optional: true}}
        {{- with include "ovn-dhcp-ipam.extraEnv" (list . "controller") }}{{ trim . | nindent 8 }}{{ end }}
        securityContext:
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
        volumeMounts:
        - {name: tls, mountPath: /etc/ovn-databases, readOnly: true}
      volumes:
      # The key and certificates for databases with ssl addresses. The controller reads them again for each connection.
      - name: tls
        secret: {secretName: ovn-databases, optional: true, defaultMode: 0440}
{{- /* With one replica, the budget would keep its node from being drained. */}}
{{- if gt $replicas 1 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: ovn-dhcp-ipam-controller
  namespace: {{ include "ovn-dhcp-ipam.namespace" $ | quote }}
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  minAvailable: 1
  # A controller that is not ready because of OVN or the API must not block a drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app.kubernetes.io/name: ovn-dhcp-ipam-controller}
{{- end }}
{{- end }}
