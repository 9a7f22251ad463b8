# The daemons' namespace and service accounts. rbac.yaml has the rights of the accounts.
apiVersion: v1
kind: Namespace
metadata:
  name: ovn-dhcp-ipam
  # The namespace must allow privileged pods, because the daemons on the nodes use the host's network.
  labels: {pod-security.kubernetes.io/enforce: privileged}
  # On OpenShift, the cluster's default node selector would otherwise keep the DaemonSets off some nodes.
  annotations: {openshift.io/node-selector: ""}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: ovn-dhcp-ipam-node
  namespace: ovn-dhcp-ipam
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: ovn-dhcp-ipam-controller
  namespace: ovn-dhcp-ipam
