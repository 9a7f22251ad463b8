// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netdef

import (
	"fmt"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
)

// The ports of a NAD follow it when it names another network. What the controller has granted is stored in the pod's
// annotation and isn't checked again, so it would then count on a network for which no administrator has meant it.

// checkMove returns an error if a valid NAD has ports with grants on another network than the one that it names. The zone
// of such a port rejects the NAD first, and therefore writes a port record, from which the other zones learn of it.
func (nets *Networks) checkMove(n *input.NAD) error {
	recorded := slices.Sorted(nets.ports.GrantingNetworks.Get(n.Name))
	for _, old := range slices.Concat(slices.Sorted(nets.rows.NetworksByNAD.Get(n.Name)), recorded) {
		if old != n.Conf.Name && (slices.Contains(recorded, old) || nets.hasGrantsOn(n, old)) {
			return fmt.Errorf("its pods have addresses or privileges that were granted on network %q, so it can't name network %q until these pods are gone", old, n.Conf.Name)
		}
	}
	return nil
}

func (nets *Networks) hasGrantsOn(n *input.NAD, network string) bool {
	for k := range nets.rows.ByNetwork.Get(network) {
		if k.NAD() != n.Name {
			continue
		}
		_, e, ok := nets.objects.EntryOf(k)
		if ok && e.HasGrants() {
			return true
		}
	}
	return false
}
