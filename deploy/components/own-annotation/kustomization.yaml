# Keeps the daemons from writing OVN-Kubernetes' pod annotation. The overlays beside-ovn-kubernetes and interconnect include this
# component, and shared-annotation undoes it: see docs/installation/ovn-kubernetes.md.
#
# It sets no flag. So if an installation still uses the other annotation, new pods fail to start, but running pods keep their ports.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- target: {kind: ValidatingAdmissionPolicy, name: ovn-dhcp-ipam-(recorded-key|annotation)}
  patch: |-
    - {op: test, path: /spec/variables/0/name, value: installationKey}
    - {op: replace, path: /spec/variables/0/expression, value: '"ovn-dhcp-ipam/pod-networks"'}
