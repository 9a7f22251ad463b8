// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"net"
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// GuestPort is the recorded state of a guest's port that the daemon watches.
type GuestPort struct {
	State watcher.State `json:"state"`
	// Unpublished says that State.Published may not have been written to the annotation yet.
	Unpublished bool `json:"untold,omitempty"`
	// Unused is the lease that the ADD got and the guest doesn't use, until it is released.
	Unused *dhcp.Lease `json:"unused,omitempty"`
	// Former is the lease that the port had before its present one. The port returns to it if the guest has not left its address.
	Former FormerLease `json:"former,omitzero"`
	// ByClientID is the address that the guest has got under its own client identifier, although the ADD's lease of another was in force.
	ByClientID netip.Addr `json:"by_client_id,omitzero"`
	// Awaited says that the guest runs in another pod and will migrate to this one. Until then, State is what was known
	// at the ADD.
	Awaited bool `json:"awaited,omitempty"`
	// SourcePod and SourceNADKey name the NIC's entry in that other pod, in the namespace of Endpoint.SourceVM. They are
	// empty if the ADD has found no such entry.
	SourcePod    string `json:"source_pod,omitempty"`
	SourceNADKey string `json:"source_nad_key,omitempty"`
	// Unannounced says that the guest has migrated here, and that the physical network may not know that yet.
	Unannounced bool `json:"unannounced,omitempty"`
	// Detour is zero if the guest accepts this NIC's IPv4 packets on this NIC.
	Detour Detour `json:"detour,omitzero"`
	// HadLease says that the guest has used a lease on this NIC in an earlier pod.
	HadLease bool `json:"had_lease,omitempty"`
	// AllowDHCPServer is read only by Migrate. Today Addressing.Router says that the guest may be a DHCP server.
	AllowDHCPServer bool `json:"allow_dhcp_server,omitempty"`
}

// FormerLease has the fields of a watcher.State that describe one lease.
type FormerLease struct {
	Lease   dhcp.Lease      `json:"lease"`
	Renewal watcher.Renewal `json:"renewal,omitzero"`
}

// MayChooseAddress reports whether a guest is on a network with learn: all, and OVN may learn its address from its ARP.
// Some records say so only in Watched: see migrate.go.
func (a Attachment) MayChooseAddress() bool {
	return a.Chooses || a.Watched != nil && a.Watched.State.Chooses
}

// MayLearnAddress reports whether the controller may have learned an address of the guest that the node has not seen,
// for example because the node doesn't watch the guest's port.
func (a Attachment) MayLearnAddress() bool {
	if !a.GuestSetsIPv4() {
		return false
	}
	if a.Watched == nil {
		return true
	}
	s := a.Watched.State
	return s.Published.State != podnet.StateBound && (s.Chooses || a.HasVF())
}

// IsLiveVM reports whether the attachment is a VM's, whose ADD has succeeded.
func (a Attachment) IsLiveVM() bool { return a.IsVM() && a.State == Live }

// AwaitsMigration reports whether the guest still runs in another pod, and will migrate to this one.
func (a Attachment) AwaitsMigration() bool { return a.Watched != nil && a.Watched.Awaited }

// UsesObservedGuestAddress reports whether the attachment's address is the one that the node observes the guest using, as opposed
// to one from a lease that the node renews.
func (a Attachment) UsesObservedGuestAddress() bool {
	return a.Watched != nil && (!a.OVNAnswersGuest() || a.AwaitsMigration())
}

// DHCPClientOf returns the MAC address of the guest or station that may have got an address by DHCP, or nil. isSole says that no
// other MAC address behind the port is expected to answer for it.
func (a Attachment) DHCPClientOf(addr netip.Addr) (mac net.HardwareAddr, isSole bool) {
	hasLeased := func(s watcher.State) bool { return addr == s.Lease.Addr.Addr() || addr == s.Second.Addr.Addr() }
	for _, s := range a.Stations {
		if mac, err := net.ParseMAC(s.MAC); err == nil && hasLeased(s.Port) {
			return mac, true
		}
	}
	switch {
	case a.Watched != nil && hasLeased(a.Watched.State):
		return a.HardwareAddr(), !a.MayLackPortSecurity() && len(a.VirtualMACs()) == 0
	case a.OVNAnswersGuest() && !a.IsVirtualIP(addr): // Only the Keeper knows its lease.
		return a.HardwareAddr(), false
	}
	return nil, false
}
