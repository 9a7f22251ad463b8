# One pod installs the CRD of NetworkGrant, so that the controllers on all nodes don't need the right to change it.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: ovn-dhcp-ipam-crd
  namespace: ovn-dhcp-ipam
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ovn-dhcp-ipam-crd
  namespace: ovn-dhcp-ipam
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: ovn-dhcp-ipam-crd}
  template:
    metadata:
      labels: {app.kubernetes.io/name: ovn-dhcp-ipam-crd}
    spec:
      serviceAccountName: ovn-dhcp-ipam-crd
      nodeSelector: {kubernetes.io/os: linux}
      tolerations:
      - {key: node-role.kubernetes.io/control-plane, operator: Exists, effect: NoSchedule}
      - {key: node-role.kubernetes.io/master, operator: Exists, effect: NoSchedule} # OpenShift has this taint instead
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
        image: ghcr.io/ovn-dhcp-ipam/ovn-dhcp-ipam:v0.11.0-dev
        args:
        - crd
        - --metrics-bind-address=:9410
        terminationMessagePolicy: FallbackToLogsOnError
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
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
