// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podnet

import (
	"fmt"
	"net/netip"
	"time"
)

// GuestRenewal has what a node needs to renew a lease for a guest that doesn't. It follows the guest in a migration.
type GuestRenewal struct {
	// Identity has the options by which the DHCP server knows the guest, such as its client identifier and host name,
	// in hexadecimal. With StateLost, DHCPStatus.Source stands for Lapsed, which older daemons don't write.
	Identity string `json:"identity,omitempty"`
	// Margin is the number of seconds from the time for rebinding to the end of the lease.
	Margin uint32 `json:"margin,omitempty"`
	// LeaseTime is the number of seconds for which the guest may renew the lease itself. It is 0 if the guest has never asked for
	// the lease, or if the server won't renew it.
	LeaseTime uint32 `json:"lease_time,omitempty"`
	// ByNode says that the node has made the latest renewal, and will make the next unless the guest does.
	ByNode bool `json:"by_node,omitempty"`
	// Doubted says that a RELEASE or a NAK has ended the guest's own lease, so the node keeps one only while the guest answers ARP.
	Doubted bool `json:"doubted,omitempty"`
	// Released says that it was a RELEASE, so that a DEL releases the lease again.
	Released bool `json:"released,omitempty"`
	// Lapsed is an address that the port has lost. The node asks LapsedServer for it if the guest uses it again.
	Lapsed       netip.Addr `json:"lapsed,omitzero"`
	LapsedServer netip.Addr `json:"lapsed_server,omitzero"`
	// Surplus is the number of seconds by which the lease that the guest was given outlasts the entry's expiry.
	Surplus uint32 `json:"surplus,omitempty"`
	// Assumed is the number of seconds at the end of that lease for which the node only assumes that the guest has renewed it unseen.
	Assumed uint32 `json:"assumed,omitempty"`
	// Used says that the guest has used the lease, although its port is open.
	Used bool `json:"used,omitempty"`
	// Ending says why the node can't keep a lease for the guest: "guest", "refusal", "silence" or "conflict".
	Ending string `json:"ending,omitempty"`
	// Refusal is the zero value unless a server has refused the address since it was last granted.
	Refusal Refusal `json:"refusal,omitzero"`
}

// EndingSilence is the GuestRenewal.Ending for a server that answers others, but not the requests for this guest.
const EndingSilence = "silence"

// Refusal is the answer of a DHCP server that won't give a client the address that it has.
type Refusal struct {
	Server netip.Addr `json:"server,omitzero"`
	// Offered is the address that the server offers instead, or the zero Addr.
	Offered netip.Addr `json:"offered,omitzero"`
}

// StoredLease is a lease that a virtual machine had in an earlier pod, and that nobody has released.
type StoredLease struct {
	Addr    netip.Prefix `json:"address"`
	Gateway netip.Addr   `json:"gateway,omitzero"`
	Server  netip.Addr   `json:"server,omitzero"`
	// Expires is zero for a lease without end.
	Expires time.Time `json:"expires,omitzero"`
	// Identity is the guest's last GuestRenewal.Identity, with which the next ADD asks for the lease. It is untrusted.
	Identity string `json:"identity,omitempty"`
	// Answer is set if OVN answered the guest.
	Answer *Answer `json:"answer,omitempty"`
}

// Validate returns an error if a machine can't start on the lease, whatever the time. nil is valid.
func (l *StoredLease) Validate() error {
	if l == nil {
		return nil
	}
	if !l.Addr.Addr().Is4() || !isAssignable(l.Addr.Addr()) {
		return fmt.Errorf("address: %q: not an IPv4 address that a pod can have", l.Addr)
	}
	if err := l.Answer.check(); err != nil {
		return fmt.Errorf("answer.%w", err)
	}
	return nil
}
