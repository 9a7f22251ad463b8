apiVersion: v1
kind: Namespace
metadata:
  name: ovn-dhcp-ipam
  # The namespace must allow privileged pods, because the daemons on the nodes use the host's network.
  labels: {pod-security.kubernetes.io/enforce: privileged}
