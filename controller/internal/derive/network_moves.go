// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"fmt"
	"slices"
)

// The ports of a NAD follow it when it names another network. What the controller has granted is stored in the pod's
// annotation and isn't checked again, so it would then count on a network for which no administrator has meant it.

// checkMove returns an error if a valid NAD has ports with grants on another network than the one that it names. The zone
// of such a port rejects the NAD first, and therefore writes a port record, from which the other zones learn of it.
func (nets *networks) checkMove(n *nad) error {
	recorded := slices.Sorted(nets.ports.grantingNetworks.Get(n.name))
	for _, old := range slices.Concat(slices.Sorted(nets.rows.networksByNAD.Get(n.name)), recorded) {
		if old != n.conf.Name && (slices.Contains(recorded, old) || nets.hasGrantsOn(n, old)) {
			return fmt.Errorf("its pods have addresses or privileges that were granted on network %q, so it can't name network %q until these pods are gone", old, n.conf.Name)
		}
	}
	return nil
}

func (nets *networks) hasGrantsOn(n *nad, network string) bool {
	for k := range nets.rows.byNetwork.Get(network) {
		if k.NAD() != n.name {
			continue
		}
		_, e, ok := nets.objects.annotationEntryOf(k)
		if ok && e.hasGrants() {
			return true
		}
	}
	return false
}

func (e annotationEntry) hasGrants() bool {
	return len(e.grantedAddrs()) > 0 || !e.static.Privileges().IsEmpty()
}
