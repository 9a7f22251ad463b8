// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package drops

import "fmt"

// firstOVNWithSolicitationCheck is the first version of OVN that drops a neighbor solicitation for naming another MAC address.
const firstOVNWithSolicitationCheck = "26.03"

// solicitationCheckBackports has the first patch release with that check for each older series that got it.
var solicitationCheckBackports = map[string]int{"24.03": 8, "25.03": 3, "25.09": 3}

// checksSolicitations reports whether a version of OVN is known to check the MAC address that a neighbor solicitation names.
func checksSolicitations(version string) bool {
	var series string
	var patch int
	if _, err := fmt.Sscanf(version, "%5s.%d", &series, &patch); err != nil {
		return false
	}
	if first, ok := solicitationCheckBackports[series]; ok {
		return patch >= first
	}
	return series >= firstOVNWithSolicitationCheck
}
