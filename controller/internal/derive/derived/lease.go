// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derived

import (
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/storedlease"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// LeaseRead is the read of a NIC's published record, for which a new port waits.
type LeaseRead struct {
	NIC    storedlease.NIC
	Result *storedlease.Record // nil until the read has ended
}

// DHCPClient identifies a DHCP client by its network, namespace and MAC address. The namespace is included so that a pod
// can't get the previous address of a pod in another namespace.
type DHCPClient struct{ Network, Namespace, MAC string }

// PreviousAddress is the address to write into the annotation of a port's pod before the port is created.
type PreviousAddress struct {
	Client DHCPClient
	Addr   netip.Addr
	// NeverUsed says that no guest has used the address, so that its lease was released.
	NeverUsed bool
	// Lease is the stored lease of a virtual machine; nil for none.
	Lease *podnet.StoredLease
}

// Edit writes the previous address into the pod's annotation, where the node daemon reads it.
func (f PreviousAddress) Edit(e *podnet.Entry) {
	if len(e.Addrs) == 0 && e.DHCP.State == "" { // otherwise it is too late, because the pod already has or had a lease
		e.DHCP.Former = f.Addr
		e.DHCP.FormerUnused = f.NeverUsed
		e.DHCP.Stored = f.Lease
	}
}
