//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"strings"
)

// hasGuestAnnouncements reports whether the lab's OVN announces the addresses of guests. From 24.09 on it obeys
// their ports' option disable_garp_rarp.
func (w *world) hasGuestAnnouncements() bool { return w.ovnVersion() < "24.09" }

// hasDHCPRelay reports whether the lab's OVN has a DHCP relay.
func (w *world) hasDHCPRelay() bool { return w.ovnVersion() >= "24.09" }

func (w *world) ovnVersion() string { return strings.Fields(w.nbctl("--version"))[1] }
