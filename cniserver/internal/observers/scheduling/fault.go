// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package scheduling

import (
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
)

// OwnFaultSince returns since when a dependency keeps the node from attaching pods, or the zero time.
// It leaves out the faults that all nodes may have at once, since those must change no Node. The API's faults are
// either of that kind, or keep this node from changing its offer.
func OwnFaultSince(all dependency.States) (since time.Time) {
	for _, fault := range append(all.PortFaults(), all.InError().Only(dependency.StateDirectory)...) {
		if !fault.OwnSince.IsZero() && (since.IsZero() || fault.OwnSince.Before(since)) {
			since = fault.OwnSince
		}
	}
	return since
}
