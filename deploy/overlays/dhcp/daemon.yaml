apiVersion: v1
kind: Namespace
metadata:
  name: ovn-dhcp-ipam
  # The namespace must allow privileged pods, because the daemons on the nodes use the host's network.
  labels: {pod-security.kubernetes.io/enforce: privileged}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: ovn-dhcp-ipam-dhcp
  namespace: ovn-dhcp-ipam
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: ovn-dhcp-ipam-dhcp}
  # A daemon that can't see the pods' network namespaces exits at once, and that must stop the rollout.
  minReadySeconds: 10
  updateStrategy:
    type: RollingUpdate
    # Never set maxSurge, because two daemons on one node can't share the directory with the DHCP leases.
    rollingUpdate: {maxUnavailable: 10%}
  template:
    metadata:
      labels: {app.kubernetes.io/name: ovn-dhcp-ipam-dhcp}
    spec:
      automountServiceAccountToken: false
      hostNetwork: true
      priorityClassName: system-node-critical
      nodeSelector: {kubernetes.io/os: linux}
      tolerations: [{operator: Exists}]
      terminationGracePeriodSeconds: 40
      containers:
      - name: dhcp
        image: ghcr.io/ovn-dhcp-ipam/ovn-dhcp-ipam:v0.11.0-dev
        args: [dhcp, --socket=/var/run/cni/dhcp.sock]
        terminationMessagePolicy: FallbackToLogsOnError
        resources:
          requests: {cpu: 10m, memory: 45Mi}
        securityContext:
          runAsUser: 0
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL], add: [NET_ADMIN, NET_RAW, SYS_ADMIN]}
          seccompProfile: {type: RuntimeDefault}
        volumeMounts:
        - {name: var-run-cni, mountPath: /var/run/cni}
        - {name: var-run-netns, mountPath: /var/run/netns, mountPropagation: HostToContainer}
        - {name: state, mountPath: /var/lib/ovn-dhcp-ipam}
      volumes:
      - name: var-run-cni
        hostPath: {path: /var/run/cni, type: DirectoryOrCreate}
      - name: var-run-netns
        hostPath: {path: /var/run/netns, type: DirectoryOrCreate}
      - name: state
        hostPath: {path: /var/lib/ovn-dhcp-ipam, type: DirectoryOrCreate}
