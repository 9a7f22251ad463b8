apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: ovn-dhcp-ipam-node
  namespace: ovn-dhcp-ipam
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: ovn-dhcp-ipam-node}
  updateStrategy:
    type: RollingUpdate
    # Never set maxSurge, because two daemons on one node can't share the directory with the DHCP leases.
    rollingUpdate: {maxUnavailable: 10%}
  template:
    metadata:
      labels: {app.kubernetes.io/name: ovn-dhcp-ipam-node}
      annotations: {kubectl.kubernetes.io/default-container: node}
    spec:
      serviceAccountName: ovn-dhcp-ipam-node
      hostNetwork: true
      priorityClassName: system-node-critical
      nodeSelector: {kubernetes.io/os: linux}
      tolerations: [{operator: Exists}]
      affinity:
        nodeAffinity:
          # OVN-Kubernetes and OpenShift give these labels to a DPU and to its host, whose Open vSwitch runs on the DPU.
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions:
              - {key: k8s.ovn.org/dpu-host, operator: DoesNotExist}
              - {key: k8s.ovn.org/dpu, operator: DoesNotExist}
              - {key: network.operator.openshift.io/dpu-host, operator: DoesNotExist}
              - {key: network.operator.openshift.io/dpu, operator: DoesNotExist}
      # After SIGTERM, running CNI calls get 20 seconds to finish, and then 15 seconds to be undone.
      terminationGracePeriodSeconds: 40
      initContainers:
      - name: install
        image: ghcr.io/ovn-dhcp-ipam/ovn-dhcp-ipam:v0.11.0-dev
        args: [install, --cni-bin-dir=/host/opt/cni/bin]
        terminationMessagePolicy: FallbackToLogsOnError
        env:
        - {name: INSTALLATION_FORM, value: in-place}
        - name: NAMESPACE
          valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
        - name: NODE_NAME
          valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
        resources:
          requests: {cpu: 10m, memory: 60Mi}
        securityContext:
          runAsUser: 0
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
          # The CNI directory can belong to a user other than root, as it does with Kubespray.
          capabilities: {drop: [ALL], add: [DAC_OVERRIDE]}
          seccompProfile: {type: RuntimeDefault}
        volumeMounts:
        - {name: cni-bin, mountPath: /host/opt/cni/bin}
      # The node daemon asks ovn-controller for its version and status through this sidecar. Only the sidecar mounts the directory
      # of ovn-controller's socket, because that directory can also contain the sockets of OVN's databases.
      - name: appctl-proxy
        image: ghcr.io/ovn-dhcp-ipam/ovn-dhcp-ipam:v0.11.0-dev
        args: [appctl-proxy]
        restartPolicy: Always
        terminationMessagePolicy: FallbackToLogsOnError
        resources:
          requests: {cpu: 1m, memory: 10Mi}
        securityContext:
          runAsUser: 0
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
          seccompProfile: {type: RuntimeDefault}
        volumeMounts:
        - {name: var-run-ovn, mountPath: /host/ovn, readOnly: true}
        - {name: appctl-proxy, mountPath: /var/run/ovn}
      containers:
      - name: node
        image: ghcr.io/ovn-dhcp-ipam/ovn-dhcp-ipam:v0.11.0-dev
        args:
        - node
        - --node-name=$(NODE_NAME)
        - --metrics-bind-address=127.0.0.1:9411
        # Prometheus scrapes this port. See docs/operations/prometheus.md.
        - --metrics-secure-bind-address=:9412
        terminationMessagePolicy: FallbackToLogsOnError
        env:
        - {name: INSTALLATION_FORM, value: in-place}
        - name: NAMESPACE
          valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
        - name: NODE_NAME
          valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
        readinessProbe:
          httpGet: {host: 127.0.0.1, port: 9411, path: /readyz}
          periodSeconds: 5
        resources:
          requests: {cpu: 10m, memory: 60Mi}
        securityContext:
          runAsUser: 0
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL], add: [NET_ADMIN, NET_BROADCAST, NET_RAW, SYS_ADMIN]}
          seccompProfile: {type: RuntimeDefault}
        volumeMounts:
        # deploy/README.md says what each directory is for. None of them contains the container runtime's socket.
        - {name: run-cni, mountPath: /run/cni, readOnly: true}
        - {name: var-run-netns, mountPath: /var/run/netns, mountPropagation: HostToContainer}
        - {name: var-run-openvswitch, mountPath: /var/run/openvswitch, readOnly: true}
        - {name: appctl-proxy, mountPath: /var/run/ovn, readOnly: true}
        - {name: var-run-ovn-kubernetes, mountPath: /var/run/ovn-kubernetes}
        - {name: state, mountPath: /var/lib/ovn-dhcp-ipam}
        - {name: pod-resources, mountPath: /var/lib/kubelet/pod-resources, readOnly: true}
        # The daemon changes the IPv6 settings of interfaces here, because the container's own /proc/sys is read-only.
        - {name: sysctl-net, mountPath: /host/proc/sys/net}
      volumes:
      - name: run-cni
        hostPath: {path: /run/cni, type: DirectoryOrCreate}
      - name: var-run-netns
        hostPath: {path: /var/run/netns, type: DirectoryOrCreate}
      - name: var-run-openvswitch
        hostPath: {path: /var/run/openvswitch, type: Directory}
      - name: var-run-ovn
        hostPath: {path: /var/run/ovn, type: DirectoryOrCreate}
      - name: var-run-ovn-kubernetes
        hostPath: {path: /var/run/ovn-kubernetes, type: DirectoryOrCreate}
      - name: state
        hostPath: {path: /var/lib/ovn-dhcp-ipam, type: DirectoryOrCreate}
      - name: pod-resources
        hostPath: {path: /var/lib/kubelet/pod-resources, type: DirectoryOrCreate}
      - name: sysctl-net
        hostPath: {path: /proc/sys/net, type: Directory}
      - name: cni-bin
        hostPath: {path: /opt/cni/bin, type: DirectoryOrCreate}
      - name: appctl-proxy
        emptyDir: {}
