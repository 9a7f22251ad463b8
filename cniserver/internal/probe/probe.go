// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package probe asks by ARP and neighbor discovery who has an address. It has two questions:
//
//   - [Prober.AskGuest]: does this guest still have these addresses?
//   - [Prober.AskNetwork]: does another host answer for this address?
//
// Silence alone proves nothing, since a guest may be paused and a node may be cut off. So a question can name witnesses, and its
// answer is [Unknown] if they are silent too. The timings are the policies of package neigh.
package probe

import "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/vswitch"

// Answer is the answer to a question about one address.
type Answer int

const (
	// Unknown means that the question could not be asked, or that nothing shows that it was heard.
	Unknown Answer = iota
	// Yes means that there was a reply.
	Yes
	// No means that there was none.
	No
)

// Prober asks the questions. It is safe for concurrent use.
type Prober struct {
	// OpenGuest opens a socket to the guest behind an interface of the node. Tests replace it.
	OpenGuest func(ifname string) (Socket, error)
	vswitch   *vswitch.Switch
}

// New returns a Prober. Only AskNetwork needs the switch.
func New(sw *vswitch.Switch) *Prober { return &Prober{OpenGuest: openGuest, vswitch: sw} }
