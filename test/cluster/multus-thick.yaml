# Thick Multus with the settings, mounts and limits of its own multus-daemonset-thick.yml. Its programs
# are not in an image, but in the nodes' folder of CNI plugins, for which CNI_BIN stands.
apiVersion: v1
kind: ServiceAccount
metadata: {name: multus, namespace: kube-system}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: multus, namespace: kube-system}
data:
  daemon-config.json: |
    {"cniVersion": "0.3.1", "chrootDir": "/hostroot", "binDir": "CNI_BIN", "socketDir": "/host/run/multus/",
     "multusConfigFile": "auto", "multusAutoconfigDir": "/host/etc/cni/net.d", "cniConfigDir": "/host/etc/cni/net.d",
     "logLevel": "verbose", "logToStderr": true}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: multus, namespace: kube-system}
spec:
  selector:
    matchLabels: {app: multus}
  template:
    metadata:
      labels: {app: multus}
    spec:
      serviceAccountName: multus
      hostNetwork: true
      hostPID: true
      tolerations: [{operator: Exists}]
      terminationGracePeriodSeconds: 10
      containers:
      - name: multus
        image: busybox:1
        command: [CNI_BIN/multus-daemon]
        env:
        - {name: USER, value: root} # the image has no /etc/passwd
        - name: MULTUS_NODE_NAME
          valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
        # The plugins that it calls count against these.
        resources:
          limits: {cpu: 100m, memory: 50Mi}
        securityContext: {privileged: true}
        volumeMounts:
        - {name: settings, mountPath: /etc/cni/net.d/multus.d}
        - {name: configs, mountPath: /host/etc/cni/net.d}
        - {name: plugins, mountPath: CNI_BIN}
        - {name: plugins, mountPath: /host/opt/cni/bin} # as its init container has it
        - {name: cache, mountPath: /var/lib/cni/multus}
        - {name: run, mountPath: /host/run}
        - {name: netns, mountPath: /var/run/netns, mountPropagation: HostToContainer}
        - {name: kubelet, mountPath: /var/lib/kubelet, mountPropagation: HostToContainer}
        - {name: root, mountPath: /hostroot, mountPropagation: HostToContainer}
      volumes:
      - {name: settings, configMap: {name: multus}}
      - {name: configs, hostPath: {path: /etc/cni/net.d}}
      - {name: plugins, hostPath: {path: CNI_BIN}}
      - {name: cache, hostPath: {path: /var/lib/cni/multus}}
      - {name: run, hostPath: {path: /run}}
      - {name: netns, hostPath: {path: /run/netns}}
      - {name: kubelet, hostPath: {path: /var/lib/kubelet}}
      - {name: root, hostPath: {path: /}}
