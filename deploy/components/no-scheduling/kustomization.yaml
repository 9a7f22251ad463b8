# Takes away the node daemon's rights to offer networks to the scheduler: see docs/operations/security.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- target: {kind: ClusterRole, name: ovn-dhcp-ipam-node-scheduling}
  patch: |-
    - {op: replace, path: /rules, value: []}
- target: {kind: ClusterRole, name: ovn-dhcp-ipam-node-tests}
  patch: |-
    - {op: replace, path: /rules, value: []}
- target: {kind: ValidatingAdmissionPolicy, name: ovn-dhcp-ipam-nodes}
  patch: |-
    - {op: test, path: /spec/variables/0/name, value: scheduling}
    - {op: replace, path: /spec/variables/0/expression, value: 'false'}
- target: {kind: DaemonSet, name: ovn-dhcp-ipam-node}
  patch: |-
    - {op: add, path: /spec/template/spec/containers/0/args/-, value: --scheduling=false}
