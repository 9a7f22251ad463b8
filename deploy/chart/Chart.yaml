apiVersion: v2
name: ovn-dhcp-ipam
description: Addresses from your DHCP server for pods and virtual machines on OVN localnet, layer2 and layer3 networks
type: application
version: 0.11.0-dev
appVersion: v0.11.0-dev
kubeVersion: ">=1.30.0-0"
