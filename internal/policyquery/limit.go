// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policyquery

// maxElementsOnAllNetworks limits the elements of a policy or QoS times its networks, each of which has a copy of the rows.
const maxElementsOnAllNetworks = 50000

// MaxNetworks returns how many networks a policy or QoS with this many elements may apply to.
func MaxNetworks(elements int) int { return maxElementsOnAllNetworks / max(1, elements) }
