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

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/links"
)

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
type Prober struct{ links links.Opener }

// New returns a Prober.
func New(opener links.Opener) *Prober { return &Prober{links: opener} }
