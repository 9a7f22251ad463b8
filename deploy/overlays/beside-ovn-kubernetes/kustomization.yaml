# Beside an OVN-Kubernetes that stays as it is, with central databases. The networks are
# of the type ovn-dhcp.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../../base
patches:
- target: {kind: DaemonSet, name: ovn-dhcp-ipam-node}
  patch: |-
    - {op: add, path: /spec/template/spec/initContainers/0/args/-, value: --plugin-type=ovn-dhcp}
    - {op: add, path: /spec/template/spec/containers/0/args/-, value: --plugin-type=ovn-dhcp}
    - {op: replace, path: /spec/template/spec/initContainers/0/env/0/value, value: beside-ovn-kubernetes}
    - {op: replace, path: /spec/template/spec/containers/0/env/0/value, value: beside-ovn-kubernetes}
# OVN-Kubernetes has the CRDs, and makes the NetworkAttachmentDefinitions of ClusterUserDefinedNetworks.
- target: {kind: Deployment, name: ovn-dhcp-ipam-controller}
  patch: |-
    - {op: add, path: /spec/template/spec/containers/0/args/-, value: --networks=false}
    - {op: replace, path: /spec/template/spec/containers/0/env/0/value, value: beside-ovn-kubernetes}
    - {op: add, path: /spec/template/spec/containers/0/args/-, value: --plugin-type=ovn-dhcp}
- patch: |-
    $patch: delete
    apiVersion: rbac.authorization.k8s.io/v1
    kind: ClusterRole
    metadata: {name: ovn-dhcp-ipam-controller-networks}
- patch: |-
    $patch: delete
    apiVersion: rbac.authorization.k8s.io/v1
    kind: ClusterRoleBinding
    metadata: {name: ovn-dhcp-ipam-controller-networks}
