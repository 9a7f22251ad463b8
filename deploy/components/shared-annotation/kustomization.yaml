# Lets the daemons write OVN-Kubernetes' pod annotation. Add this component only to an installation whose ConfigMap
# ovn-dhcp-ipam-installation records k8s.ovn.org/pod-networks: see docs/installation/ovn-kubernetes.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- target: {kind: ValidatingAdmissionPolicy, name: ovn-dhcp-ipam-(recorded-key|annotation)}
  patch: |-
    - {op: test, path: /spec/variables/0/name, value: installationKey}
    - {op: replace, path: /spec/variables/0/expression, value: '""'}
