// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"cmp"
	"strings"
)

// controllerKey is the key of external_ids under which OVN-Kubernetes names the controller of a row.
const controllerKey = "k8s.ovn.org/owner-controller"

// Unowned returns the key for which Session.Rows returns the rows that OVN-Kubernetes has made for
// a network, and that belong to no group. Session.Keys and Session.Watch don't report this key.
func Unowned(network string) string { return "unowned/" + network }

// networkOf returns the network that the external_ids of a row name; "" for none.
func networkOf(ids map[string]string) string {
	if network := cmp.Or(ids[ownNetworkKey], ids[NetworkKey]); network != "" {
		return network
	}
	if network, ok := strings.CutSuffix(ids[controllerKey], "-network-controller"); ok {
		return network
	}
	return ""
}

// lookupKey returns the key for which Session.Rows returns a row with these external_ids; "" for none.
func lookupKey(ids map[string]string) string {
	if isRetired(ids) {
		return retiredKey
	}
	if ids[OwnerKey] != "" || ids[ownNetworkKey] != "" {
		return ids[OwnerKey]
	}
	if network := networkOf(ids); network != "" {
		return Unowned(network)
	}
	return ""
}

// Claim returns the change that gives existing rows to groups: it writes the Owner of each row, and
// nothing else. Rows without Owner are left out.
func Claim(rows Rows) Change {
	var c Change
	for _, r := range rows.records() {
		if *r.owner == "" {
			continue
		}
		e := edit{have: &r, want: &r}
		e.mutateMap(externalIDs, map[string]string{OwnerKey: *r.owner}, nil)
		c.edits = append(c.edits, e)
	}
	return c
}
