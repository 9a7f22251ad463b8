apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: ovn-dhcp-ipam-controller
  namespace: ovn-dhcp-ipam
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: ovn-dhcp-ipam-controller}
  updateStrategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 10%}
  template:
    metadata:
      labels: {app.kubernetes.io/name: ovn-dhcp-ipam-controller}
    spec:
      serviceAccountName: ovn-dhcp-ipam-controller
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
      containers:
      - name: controller
        image: ghcr.io/ovn-dhcp-ipam/ovn-dhcp-ipam:v0.11.0-dev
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
        terminationMessagePolicy: FallbackToLogsOnError
        env:
        - {name: INSTALLATION_FORM, value: interconnect}
        - name: NAMESPACE
          valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
        - name: NODE_NAME
          valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
        ports:
        - {name: metrics, containerPort: 9410}
        readinessProbe:
          httpGet: {port: metrics, path: /readyz}
          periodSeconds: 5
        livenessProbe:
          httpGet: {port: metrics, path: /livez}
          periodSeconds: 10
          failureThreshold: 6
        resources:
          requests: {cpu: 10m, memory: 60Mi}
        securityContext:
          runAsUser: 0 # only root can open the sockets of OVN's databases
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
          seccompProfile: {type: RuntimeDefault}
        volumeMounts:
        - {name: ovn, mountPath: /host/ovn, readOnly: true}
      volumes:
      # OVN-Kubernetes puts OVN's sockets in this directory of the host.
      - name: ovn
        hostPath: {path: /var/run/openvswitch, type: Directory}
