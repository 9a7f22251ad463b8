apiVersion: apps/v1
kind: Deployment
metadata:
  name: ovn-dhcp-ipam-services
  namespace: ovn-dhcp-ipam
spec:
  replicas: 2
  selector:
    matchLabels: {app.kubernetes.io/name: ovn-dhcp-ipam-services}
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 25%, maxUnavailable: 25%}
  template:
    metadata:
      labels: {app.kubernetes.io/name: ovn-dhcp-ipam-services}
    spec:
      serviceAccountName: ovn-dhcp-ipam-services
      priorityClassName: system-cluster-critical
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
        image: ghcr.io/ovn-dhcp-ipam/ovn-dhcp-ipam:v0.11.0-dev
        args:
        - services
        - --metrics-bind-address=:9410
        terminationMessagePolicy: FallbackToLogsOnError
        env:
        # kustomization.yaml replaces this value with that of the overlay.
        - {name: INSTALLATION_FORM, value: in-place}
        - name: NAMESPACE
          valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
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
