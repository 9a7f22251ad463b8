# The kinds that ovn-dhcp-ipam reads. That of NetworkAttachmentDefinition comes with Multus.
# The controller creates them. Don't apply them where OVN-Kubernetes has CRDs of the same names.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- k8s.cni.cncf.io_multi-networkpolicies.yaml
- k8s.ovn.org_clusteruserdefinednetworks.yaml
- k8s.ovn.org_networkqoses.yaml
- k8s.ovn.org_userdefinednetworks.yaml
- ovn-dhcp-ipam.io_networkgrants.yaml
