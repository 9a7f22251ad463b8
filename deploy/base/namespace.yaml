# The daemons' namespace. The chart has no template for it, because Helm needs a release's namespace before it installs the chart.
apiVersion: v1
kind: Namespace
metadata:
  name: ovn-dhcp-ipam
  labels:
    # The namespace must allow privileged pods, because the daemons on the nodes use the host's network.
    pod-security.kubernetes.io/enforce: privileged
    # The admission policy ovn-dhcp-ipam-namespace refuses to delete the namespace while it has this label.
    ovn-dhcp-ipam/keep: "true"
  # On OpenShift, the cluster's default node selector would otherwise keep the DaemonSets off some nodes.
  annotations: {openshift.io/node-selector: ""}
