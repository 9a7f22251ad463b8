# Installs ovn-dhcp-ipam alongside an unmodified OVN-Kubernetes that has central OVN databases.
# DHCP networks have the CNI plugin type ovn-dhcp.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../../base
- labelled-networks.yaml
components:
- ../../components/own-annotation
patches:
- target: {kind: DaemonSet, name: ovn-dhcp-ipam-node}
  patch: |-
    - {op: add, path: /spec/template/spec/initContainers/0/args/-, value: --plugin-type=ovn-dhcp}
    - {op: add, path: /spec/template/spec/containers/0/args/-, value: --plugin-type=ovn-dhcp}
    - {op: add, path: /spec/template/spec/containers/1/args/-, value: --plugin-type=ovn-dhcp}
    - {op: replace, path: /spec/template/spec/initContainers/0/env/0/value, value: beside-ovn-kubernetes}
    - {op: replace, path: /spec/template/spec/containers/0/env/0/value, value: beside-ovn-kubernetes}
    # The node daemon uses port 9413, because OVN-Kubernetes' cluster manager can listen on port 9411 on all addresses of the host.
    - {op: test, path: /spec/template/spec/containers/0/args/2, value: "--metrics-bind-address=127.0.0.1:9411"}
    - {op: replace, path: /spec/template/spec/containers/0/args/2, value: "--metrics-bind-address=127.0.0.1:9413"}
    - {op: replace, path: /spec/template/spec/containers/0/readinessProbe/httpGet/port, value: 9413}
    - {op: replace, path: /spec/template/spec/containers/0/livenessProbe/httpGet/port, value: 9413}
    # The plugin ovn-dhcp has its socket in a directory of its own.
    - {op: test, path: /spec/template/spec/volumes/4/name, value: var-run-ovn-kubernetes}
    - {op: replace, path: /spec/template/spec/volumes/4, value: {name: var-run-ovn-dhcp, hostPath: {path: /var/run/ovn-dhcp, type: DirectoryOrCreate}}}
    - {op: test, path: /spec/template/spec/containers/0/volumeMounts/4/name, value: var-run-ovn-kubernetes}
    - {op: replace, path: /spec/template/spec/containers/0/volumeMounts/4, value: {name: var-run-ovn-dhcp, mountPath: /var/run/ovn-dhcp}}
# OVN-Kubernetes installs the CRDs and generates the NetworkAttachmentDefinitions of ClusterUserDefinedNetworks, so the controller must not.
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
