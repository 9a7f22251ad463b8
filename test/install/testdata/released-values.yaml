# The values.yaml of chart 0.1.0 as it was first released.
overlay: in-place

image:
  repository: ghcr.io/ovn-dhcp-ipam/ovn-dhcp-ipam
  tag: ""
  pullPolicy: IfNotPresent

databases:
  northbound: ""
  southbound: ""

monitoring: false

node:
  args: []
  resources: {}
controller:
  args: []
  resources: {}
