apiVersion: apps/v1
kind: Deployment
metadata:
  name: ovn-dhcp-ipam-controller
  namespace: ovn-dhcp-ipam
spec:
  replicas: 2
  selector:
    matchLabels: {app.kubernetes.io/name: ovn-dhcp-ipam-controller}
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 25%, maxUnavailable: 25%}
  template:
    metadata:
      labels: {app.kubernetes.io/name: ovn-dhcp-ipam-controller}
    spec:
      serviceAccountName: ovn-dhcp-ipam-controller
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
          matchLabels: {app.kubernetes.io/name: ovn-dhcp-ipam-controller}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: controller
        image: ghcr.io/ovn-dhcp-ipam/ovn-dhcp-ipam:v0.11.0-dev
        args:
        - controller
        - --leader-elect-resource-namespace=$(NAMESPACE)
        - --metrics-bind-address=:9410
        - --nb-client-privkey=/etc/ovn-databases/tls.key
        - --nb-client-cert=/etc/ovn-databases/tls.crt
        - --nb-client-cacert=/etc/ovn-databases/ca.crt
        terminationMessagePolicy: FallbackToLogsOnError
        env:
        - {name: INSTALLATION_FORM, value: in-place}
        - name: NAMESPACE
          valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
        # The addresses of OVN's databases, in the format of "ovn-nbctl --db". The pod doesn't start
        # until the ConfigMap ovn-databases exists.
        - name: OVN_NB_DB
          valueFrom: {configMapKeyRef: {name: ovn-databases, key: OVN_NB_DB}}
        - name: OVN_SB_DB
          valueFrom: {configMapKeyRef: {name: ovn-databases, key: OVN_SB_DB, optional: true}}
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
        volumeMounts:
        - {name: tls, mountPath: /etc/ovn-databases, readOnly: true}
      volumes:
      # The key and certificates for databases with ssl addresses. The controller reads them again for each connection.
      - name: tls
        secret: {secretName: ovn-databases, optional: true, defaultMode: 0440}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: ovn-dhcp-ipam-controller
  namespace: ovn-dhcp-ipam
spec:
  minAvailable: 1
  # A controller that is not ready because of OVN or the API must not block a drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app.kubernetes.io/name: ovn-dhcp-ipam-controller}
