// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policyquery

import "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"

// MaxNetworks returns how many networks a policy or QoS with this many elements may apply to.
func MaxNetworks(elements int) int { return limit.PolicyElementsOnAllNetworks / max(1, elements) }
