// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podnet

import (
	"fmt"
	"net/netip"
	"time"
)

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
