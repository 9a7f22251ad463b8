# What ovn-kubernetes.sh sets in OVN-Kubernetes' chart, on top of its values-single-node-zone.yaml.
tags:
  ovs-node: false # The nodes run Open vSwitch themselves, with the userspace datapath.
serviceNetwork: 10.96.0.0/24
global:
  enableMultiNetwork: true
  enableNetworkSegmentation: true
  enableNetworkQos: true
  enablePersistentIPs: false # It needs the IPAMClaim CRD, which the chart lacks.
  image: {pullPolicy: Never}
ovnkube-control-plane: {logLevel: 2}
ovnkube-identity: {logLevel: 2}
ovnkube-single-node-zone: {ovnkubeNodeLogLevel: 2}
