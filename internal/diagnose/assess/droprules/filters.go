// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package droprules

import (
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/propose"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// The rules in this file are for frames that the node's nftables rules drop.

// explainMissingRole explains frames that only a workload with a role may send. A migration keeps the roles as they are.
func (c Case) explainMissingRole(cause string, role podnet.ApplianceRole) Explanation {
	privileges := podnet.Privileges{Roles: []podnet.ApplianceRole{role}}
	remedies := []finding.Remedy{c.GrantPrivileges(propose.GrantRole, fmt.Sprintf("if that is its job, grant the role %s", role), privileges)}
	if c.Evidence.NADOwner == "" { // A ClusterUserDefinedNetwork has no such setting.
		text := `if you trust all workloads of the network, set "allowDHCPServer": true in the NetworkAttachmentDefinition, and ` + c.Restart()
		text += " (risk: each of them can then give other hosts their addresses, gateway and DNS servers)"
		remedies = append(remedies, propose.AllowDHCPServer.With(text, propose.NetworkPatches(c.Evidence, map[string]any{"allowDHCPServer": true})...))
	}
	return ExplainedBy(cause, "turn that service off on this interface", remedies...)
}

func explainNodeAddress(Case) Explanation {
	return ExplainedBy("the node drops the frames from a MAC or IP address of a node", "no grant allows that, even in audit mode: give the workload another address")
}

func explainEndedLease(Case) Explanation {
	return ExplainedBy("the node drops the guest's frames from an address whose lease has ended", "restart the guest's DHCP client once the DHCP server answers")
}

func explainDHCPServer(c Case) Explanation {
	return c.explainMissingRole("its replies as a DHCP server are dropped", podnet.RoleDHCPServer)
}

func explainDHCPRelay(c Case) Explanation {
	return c.explainMissingRole("the node drops the DHCP messages that it relays, or sends for other MAC addresses", podnet.RoleDHCPRelay)
}

func explainInvalidDHCP(c Case) Explanation {
	if !c.IsVM {
		return ExplainedBy("the node drops DHCP messages that the pod itself sends, because they could end or take another client's lease",
			"leave DHCP to the node, or let the pod ask for the role "+string(podnet.RoleDHCPRelay)+" (docs/guides/appliances.md)")
	}
	return ExplainedBy(
		"the node drops DHCP requests that come from a virtual MAC address, have the field yiaddr set, or name another address in ciaddr than the guest's",
		"run the DHCP client on the interface's own MAC address, let it leave yiaddr empty, and restart it if it has another address than the VM's entry",
	)
}

func explainRouterAdvertisement(c Case) Explanation {
	return c.explainMissingRole("the node drops its IPv6 router advertisements", podnet.RoleIPv6Router)
}

func explainHiddenHeader(Case) Explanation {
	return ExplainedBy(
		"the node drops packets that hide their headers from OVN, such as DHCP or neighbor discovery in fragments, and IP in IEEE 802.3 frames",
		"send them in Ethernet II frames, unfragmented and without IP options",
	)
}

func explainDHCPRate(Case) Explanation {
	return ExplainedBy("the node drops the DHCP requests above its rate limit", "no setting raises the limit: send fewer (docs/reference/limits.md)")
}

func explainNeighborRate(Case) Explanation {
	return ExplainedBy("the node drops ARP and neighbor discovery above its rate limit", "no setting raises the limit: send less (docs/reference/limits.md)")
}

func explainNeighborAnswerRate(Case) Explanation {
	return ExplainedBy(
		"the node drops ARP replies and neighbor advertisements above its rate limit",
		"unless the workload sends them unasked, another host asks for its address too often: find that host with tcpdump, and stop it (docs/reference/limits.md)",
	)
}
