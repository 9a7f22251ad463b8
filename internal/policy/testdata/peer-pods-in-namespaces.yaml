apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata:
  name: p
  namespace: ns
  annotations: {k8s.v1.cni.cncf.io/policy-for: "net"}
spec:
  podSelector: {}
  policyTypes: [Egress]
  egress:
  - to:
    - namespaceSelector:
        matchExpressions: [{key: team, operator: In, values: [b, a]}]
      podSelector:
        matchLabels: {app: web, tier: front}
        matchExpressions:
        - {key: canary, operator: DoesNotExist}
        - {key: app, operator: NotIn, values: [old]}
        - {key: zone, operator: Exists}
