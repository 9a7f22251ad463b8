// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package podif creates and configures the interface of a pod: the link, its addresses and routes, and its IPv6
// settings.
//
// # Links
//
// A pod is joined to br-int in one of three ways (state.DeviceKind). Each is a type in a file nic_*.go:
//
//   - By a veth pair. The pod's end has its name and MAC address from the start. The node's end is recognized
//     by its MAC address, which derives from the sandbox.
//   - By a virtual function with a NIC driver. Its interface moves into the pod, and its representor joins
//     br-int.
//   - By a virtual function on vfio-pci. The guest has the device, and its representor joins br-int.
//
// The representor is the one that --representor names, else the device plugin's, else the one that switchdev
// reports.
//
// A device belongs to the newest attachment that has it. That attachment's ADD takes the interface out of the older
// pod, whose DEL then leaves it alone. While it is being changed, the interface is named "vf" and a hash. It gets its
// original name back last, which shows that all is restored. A network configuration can name any device of the node,
// so an ADD first checks that no other pod needs the device and no process has it open.
//
// # IPv6
//
// The pod's kernel generates most IPv6 addresses, by the sysctls that are set before the interface is up. The interface
// in a virtual machine's pod gets none (addr_gen_mode none): an address derived from the guest's MAC address would
// duplicate the guest's own.
package podif
