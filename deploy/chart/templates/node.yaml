{{- if ne (include "ovn-dhcp-ipam.form" .) "dhcp" }}
{{- include "ovn-dhcp-ipam.checkArgs" (list . "node" "node") }}
{{- $key := include "ovn-dhcp-ipam.flagValue" (list .Values.node.args "--annotation-key") }}
{{- $allowedKey := include "ovn-dhcp-ipam.annotationKey" . }}
{{- if and $key $allowedKey (ne $key $allowedKey) }}
{{- fail (printf "node.args has --annotation-key=%s, but the controller's key is %s: both daemons need the same" $key $allowedKey) }}
{{- end }}
{{- $cniBin := (.Values.paths).cniBin | default "/opt/cni/bin" }}
{{- $kubelet := (.Values.paths).kubelet | default "/var/lib/kubelet" }}
{{- $ovsRun := (.Values.paths).ovsRun | default "/var/run/openvswitch" }}
{{- $ovsInRun := include "ovn-dhcp-ipam.belowRun" $ovsRun }}
{{- $mounts := dict }}
{{- include "ovn-dhcp-ipam.addNodeMounts" (list $mounts .Values) }}
{{- $localPort := .Values.node.localPort | default (ternary 9411 9413 (eq (include "ovn-dhcp-ipam.form" .) "in-place")) }}
{{- $plugins := include "ovn-dhcp-ipam.pluginMountPath" . }}
{{- $vfio := (.Values.vfio).enabled }}
{{- $proxied := "" }}
{{- range $path, $mount := $mounts }}
{{- if $mount.proxied }}{{ $proxied = $path }}{{ end }}
{{- end }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: ovn-dhcp-ipam-node
  namespace: {{ include "ovn-dhcp-ipam.namespace" $ | quote }}
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: ovn-dhcp-ipam-node}
  {{- include "ovn-dhcp-ipam.daemonSetStrategy" (list . "node") | nindent 2 }}
  template:
    metadata:
      {{- include "ovn-dhcp-ipam.podMetadata" (list . "node" "ovn-dhcp-ipam-node" (dict "kubectl.kubernetes.io/default-container" "node" "ovn-dhcp-ipam/admission-bindings" (include "ovn-dhcp-ipam.admissionBindings" .))) | nindent 6 }}
    spec:
      serviceAccountName: ovn-dhcp-ipam-node
      hostNetwork: true
      {{- if $vfio }}
      # docs/guides/sr-iov.md says what VFIO needs, and why.
      hostPID: true
      {{- end }}
      priorityClassName: {{ .Values.node.priorityClassName | default "system-node-critical" | quote }}
      {{- include "ovn-dhcp-ipam.nodePod" . | nindent 6 }}
      # The pod avoids DPUs and their hosts, because the Open vSwitch of such a host runs on its DPU.
      affinity: {{- include "ovn-dhcp-ipam.affinityWithoutDPUs" . | nindent 8 }}
      # After SIGTERM, running CNI calls get 20 seconds to finish, and then 15 seconds to be undone.
      terminationGracePeriodSeconds: 40
      initContainers:
      - name: install
        {{- include "ovn-dhcp-ipam.image" . | nindent 8 }}
        args:
        - install
        - --cni-bin-dir=/host/opt/cni/bin
        {{- if ne (include "ovn-dhcp-ipam.form" .) "in-place" }}
        - --plugin-type=ovn-dhcp
        {{- end }}
        terminationMessagePolicy: FallbackToLogsOnError
        env:
        {{- include "ovn-dhcp-ipam.env" . | nindent 8 }}
        - name: NODE_NAME
          valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
        {{- with include "ovn-dhcp-ipam.extraEnv" (list . "node") }}{{ trim . | nindent 8 }}{{ end }}
        resources: {{- include "ovn-dhcp-ipam.daemonResources" (.Values.node.initResources | default .Values.node.resources) | nindent 10 }}
        securityContext:
          runAsUser: 0
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
          # The CNI directory can belong to a user other than root, as it does with Kubespray.
          capabilities: {drop: [ALL], add: [DAC_OVERRIDE]}
          seccompProfile: {type: RuntimeDefault}
        volumeMounts:
        - {name: cni-bin, mountPath: /host/opt/cni/bin}
      {{- if $proxied }}
      # The node daemon asks ovn-controller for its version and status through this sidecar. Only the sidecar mounts the directory
      # of ovn-controller's socket, because that directory can also contain the sockets of OVN's databases.
      - name: appctl-proxy
        {{- include "ovn-dhcp-ipam.image" . | nindent 8 }}
        args: [appctl-proxy]
        restartPolicy: Always
        terminationMessagePolicy: FallbackToLogsOnError
        {{- with include "ovn-dhcp-ipam.extraEnv" (list . "node") }}
        env: {{- trim . | nindent 8 }}
        {{- end }}
        resources: {{- include "ovn-dhcp-ipam.sidecarResources" .Values.node | nindent 10 }}
        securityContext:
          runAsUser: 0
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
          capabilities:
            drop: [ALL]
            {{- if .Values.nonRootSockets }}
            add: [DAC_OVERRIDE]
            {{- end }}
          seccompProfile: {type: RuntimeDefault}
        volumeMounts:
        - {name: {{ include "ovn-dhcp-ipam.volumeName" $proxied }}, mountPath: /host/ovn, readOnly: true}
        - {name: appctl-proxy, mountPath: /var/run/ovn}
      {{- end }}
      containers:
      - name: node
        {{- include "ovn-dhcp-ipam.image" . | nindent 8 }}
        args:
        - node
        - --node-name=$(NODE_NAME)
        - --metrics-bind-address=127.0.0.1:{{ $localPort }}
        # Prometheus scrapes this port. See docs/operations/prometheus.md.
        - --metrics-secure-bind-address=:9412
        {{- if include "ovn-dhcp-ipam.updatesNetworkStatus" . }}
        - --update-network-status
        {{- end }}
        {{- if ne (include "ovn-dhcp-ipam.form" .) "in-place" }}
        - --plugin-type=ovn-dhcp
        {{- end }}
        {{- if ne $ovsInRun "/var/run/openvswitch" }}
        - --ovs-db=unix:{{ $ovsInRun | default "/host/ovs" }}/db.sock
        {{- end }}
        {{- with .Values.clusterID }}
        - {{ printf "--cluster-id=%s" . | quote }}
        {{- end }}
        {{- with .Values.annotationKey }}
        - --annotation-key={{ . }}
        {{- end }}
        {{- if (.Values.dhcpPlugin).enabled }}
        - --dhcp=external
        {{- end }}
        {{- if not (include "ovn-dhcp-ipam.hasRight" (list . "scheduling")) }}
        - --scheduling=false
        {{- end }}
        {{- if kindIs "slice" .Values.sharedNetworks }}
        - {{ printf "--shared-networks=%s" (join "," .Values.sharedNetworks) | quote }}
        {{- end }}
        {{- with .Values.node.disabledObservers }}
        - --disable-observers={{ join "," . }}
        {{- end }}
        {{- if .Values.metricsCertificate }}
        - --metrics-cert-dir=/etc/metrics-tls
        {{- end }}
        {{- if $vfio }}
        - --sysfs=/host/sys
        - --proc=/host/proc
        {{- end }}
        {{- with .Values.node.args }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        terminationMessagePolicy: FallbackToLogsOnError
        env:
        {{- include "ovn-dhcp-ipam.env" . | nindent 8 }}
        - name: NODE_NAME
          valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
        {{- with include "ovn-dhcp-ipam.extraEnv" (list . "node") }}{{ trim . | nindent 8 }}{{ end }}
        readinessProbe:
          httpGet: {host: 127.0.0.1, port: {{ $localPort }}, path: /readyz}
          periodSeconds: 5
        {{- with include "ovn-dhcp-ipam.nodeLivenessTarget" (list .Values.node.args $localPort) }}
        # This fails only if the daemon itself is stuck. Such a daemon may ignore SIGTERM too, so it gets little time to end.
        livenessProbe:
          httpGet: { {{- . }}, path: /livez}
          periodSeconds: 10
          timeoutSeconds: 10
          failureThreshold: 6
          terminationGracePeriodSeconds: 5
        {{- end }}
        resources: {{- include "ovn-dhcp-ipam.daemonResources" .Values.node.resources | nindent 10 }}
        securityContext:
          runAsUser: 0
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
            add:
            - NET_ADMIN
            - NET_BROADCAST
            - NET_RAW
            - SYS_ADMIN
            {{- if .Values.nonRootSockets }}
            - DAC_OVERRIDE
            {{- end }}
            {{- if $vfio }}
            - SYS_PTRACE
            - DAC_READ_SEARCH
            {{- end }}
          seccompProfile: {type: RuntimeDefault}
          {{- if $vfio }}
          appArmorProfile: {type: Unconfined}
          {{- end }}
        volumeMounts:
        # deploy/README.md says what each directory is for. None of them contains the container runtime's socket.
        {{- include "ovn-dhcp-ipam.volumeMounts" $mounts | trim | nindent 8 }}
        - {name: state, mountPath: /var/lib/ovn-dhcp-ipam}
        - {name: pod-resources, mountPath: /var/lib/kubelet/pod-resources, readOnly: true}
        # The daemon changes the IPv6 settings of interfaces here, because the container's own /proc/sys is read-only.
        - {name: sysctl-net, mountPath: /host/proc/sys/net}
        {{- if and $plugins (not (hasKey $mounts $plugins)) }}
        - {name: cni-bin, mountPath: {{ $plugins }}, readOnly: true}
        {{- end }}
        {{- if not $ovsInRun }}
        - {name: ovs, mountPath: /host/ovs, readOnly: true}
        {{- end }}
        {{- if .Values.metricsCertificate }}
        - {name: metrics-tls, mountPath: /etc/metrics-tls, readOnly: true}
        {{- end }}
        {{- if $vfio }}
        - {name: sys, mountPath: /host/sys}
        - {name: proc, mountPath: /host/proc, readOnly: true}
        - {name: modules, mountPath: /lib/modules, readOnly: true}
        {{- end }}
      {{- if ne (toString .Values.node.restorePlugin) "false" }}
      # This container installs the CNI plugin again if its file is deleted or damaged. The node daemon can't write to that directory.
      - name: restore-plugin
        {{- include "ovn-dhcp-ipam.image" . | nindent 8 }}
        args:
        - restore-plugin
        - --cni-bin-dir=/host/opt/cni/bin
        {{- if ne (include "ovn-dhcp-ipam.form" .) "in-place" }}
        - --plugin-type=ovn-dhcp
        {{- end }}
        terminationMessagePolicy: FallbackToLogsOnError
        {{- with include "ovn-dhcp-ipam.extraEnv" (list . "node") }}
        env: {{- trim . | nindent 8 }}
        {{- end }}
        resources: {{- include "ovn-dhcp-ipam.sidecarResources" .Values.node | nindent 10 }}
        securityContext:
          runAsUser: 0
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL], add: [DAC_OVERRIDE]}
          seccompProfile: {type: RuntimeDefault}
        volumeMounts:
        - {name: cni-bin, mountPath: /host/opt/cni/bin}
      {{- end }}
      volumes:
      {{- include "ovn-dhcp-ipam.volumes" $mounts | trim | nindent 6 }}
      - name: state
        hostPath: {path: /var/lib/ovn-dhcp-ipam, type: DirectoryOrCreate}
      - name: pod-resources
        hostPath: {path: {{ clean $kubelet }}/pod-resources, type: DirectoryOrCreate}
      - name: sysctl-net
        hostPath: {path: /proc/sys/net, type: Directory}
      - name: cni-bin
        hostPath: {path: {{ clean $cniBin }}, type: DirectoryOrCreate}
      {{- if $proxied }}
      - name: appctl-proxy
        emptyDir: {}
      {{- end }}
      {{- with .Values.metricsCertificate }}
      # The daemon must start without the Secret, because the pods that issue certificates may need its networks.
      - name: metrics-tls
        secret: {secretName: {{ quote . }}, optional: true, defaultMode: 256}
      {{- end }}
      {{- if not $ovsInRun }}
      - name: ovs
        hostPath: {path: {{ clean $ovsRun }}, type: Directory}
      {{- end }}
      {{- if $vfio }}
      - name: sys
        hostPath: {path: /sys, type: Directory}
      - name: proc
        hostPath: {path: /proc, type: Directory}
      - name: modules
        hostPath: {path: /lib/modules, type: Directory}
      {{- end }}
{{- end }}
