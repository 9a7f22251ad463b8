// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// The rules in this file are for frames that the node's nftables rules drop.

// explainMissingRole explains frames that only a workload with a role may send. A migration keeps the roles as they are.
func (c dropCase) explainMissingRole(cause string, role podnet.ApplianceRole) dropExplanation {
	privileges := podnet.Privileges{Roles: []podnet.ApplianceRole{role}}
	remedies := []finding.Remedy{c.grantPrivileges(grantRole, fmt.Sprintf("if that is its job, grant the role %s", role), privileges)}
	if c.evidence.NADOwner == "" { // A ClusterUserDefinedNetwork has no such setting.
		text := `if you trust all workloads of the network, set "allowDHCPServer": true in the NetworkAttachmentDefinition, and ` + c.restart()
		remedies = append(remedies, allowDHCPServer.with(text, c.evidence.networkPatches(map[string]any{"allowDHCPServer": true})...))
	}
	return explainedBy(cause, "turn that service off on this interface", remedies...)
}

func explainNodeAddress(dropCase) dropExplanation {
	return explainedBy("the node drops the frames from a MAC or IP address of a node", "no grant allows that, even in audit mode: give the workload another address")
}

func explainEndedLease(dropCase) dropExplanation {
	return explainedBy("the node drops the guest's frames from an address whose lease has ended", "restart the guest's DHCP client once the DHCP server answers")
}

func explainDHCPServer(c dropCase) dropExplanation {
	return c.explainMissingRole("its replies as a DHCP server are dropped", podnet.RoleDHCPServer)
}

func explainDHCPRelay(c dropCase) dropExplanation {
	return c.explainMissingRole("the node drops the DHCP messages that it relays, or sends for other MAC addresses", podnet.RoleDHCPRelay)
}

func explainInvalidDHCP(dropCase) dropExplanation {
	return explainedBy(
		"the node drops DHCP requests that come from a virtual MAC address, or have the field yiaddr set",
		"run the DHCP client on the interface's own MAC address, and let it leave yiaddr empty",
	)
}

func explainRouterAdvertisement(c dropCase) dropExplanation {
	return c.explainMissingRole("the node drops its IPv6 router advertisements", podnet.RoleIPv6Router)
}

func explainHiddenHeader(dropCase) dropExplanation {
	return explainedBy(
		"the node drops packets that hide their headers from OVN, such as DHCP or neighbor discovery in fragments, and IP in IEEE 802.3 frames",
		"send them in Ethernet II frames, unfragmented and without IP options",
	)
}

func explainDHCPRate(dropCase) dropExplanation {
	return explainedBy("the node drops the DHCP requests above its rate limit", "no setting raises the limit: send fewer (docs/reference/limits.md)")
}

func explainNeighborRate(dropCase) dropExplanation {
	return explainedBy("the node drops ARP and neighbor discovery above its rate limit", "no setting raises the limit: send less (docs/reference/limits.md)")
}

func explainNeighborAnswerRate(dropCase) dropExplanation {
	return explainedBy(
		"the node drops ARP replies and neighbor advertisements above its rate limit",
		"unless the workload sends them unasked, another host asks for its address too often: find that host with tcpdump, and stop it (docs/reference/limits.md)",
	)
}
