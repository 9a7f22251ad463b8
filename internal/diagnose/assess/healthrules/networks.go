// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthrules

import (
	"cmp"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// NetworkHealth sums up the NADs that define one network on one segment.
type NetworkHealth struct {
	// Name is the name in the configuration, or namespace/name for a NAD that is missing, invalid or unread.
	Name string `json:"name"`
	// These fields are empty for such a NAD. For layer2, PhysicalNetwork and VLAN are those of the uplink.
	Topology        string `json:"topology,omitempty"`
	PhysicalNetwork string `json:"physicalNetwork,omitempty"`
	VLAN            int    `json:"vlan,omitempty"`

	NADs []string `json:"networkAttachmentDefinitions"`
	// Nodes counts the nodes that have a workload on the network.
	Nodes     int            `json:"nodes"`
	Workloads WorkloadCounts `json:"workloads"`
	// Servers are the DHCP servers that have granted the workloads' leases. They are not asked whether they still answer.
	Servers []string `json:"servers"`
	// Problems are the reasons of the findings about the NADs themselves.
	Problems []string `json:"problems,omitempty"`
	// IsPartlyChecked says that a workload's node lacks an observer that finds problems.
	IsPartlyChecked bool `json:"-"`
}

// serves reports whether a NAD is meant for this installation.
func (c Cluster) serves(config nadconfig.Config) bool {
	return config.Ours && !(c.IsBesideOVNKubernetes && config.HasOVNKubernetesType())
}

// networks returns our networks. Those with the worst faults come first, and then the largest.
func (c Cluster) networks(faults []finding.Finding) []NetworkHealth {
	attachments := map[string][]ListedAttachment{} // by NAD
	for nad, config := range c.NADs {
		if c.serves(config) {
			attachments[nad] = nil
		}
	}
	for _, a := range c.Attachments {
		attachments[a.NAD] = append(attachments[a.NAD], a)
	}
	problems := map[string][]string{} // by NAD
	for _, f := range faults {
		if f.Subject.Kind == finding.Network {
			problems[f.Subject.Network] = append(problems[f.Subject.Network], f.Reason)
		}
	}
	networks := []NetworkHealth{}
	for link, nads := range c.byLink(slices.Sorted(maps.Keys(attachments))) {
		n := NetworkHealth{Name: link.Network, Topology: link.Topology, PhysicalNetwork: link.PhysicalNetwork, VLAN: link.VLAN, NADs: nads}
		n.count(attachments, problems)
		networks = append(networks, n)
	}
	networks = append(networks, networksWithoutNAD(faults)...)
	slices.SortFunc(networks, func(a, b NetworkHealth) int {
		return cmp.Or(slices.Compare(b.weight(), a.weight()), cmp.Compare(a.Name, b.Name), slices.Compare(a.NADs, b.NADs))
	})
	return networks
}

// byLink groups NADs by their network and its wiring, since any namespace can use a network's name.
func (c Cluster) byLink(nads []string) map[podnet.NIC][]string {
	groups := map[podnet.NIC][]string{}
	for _, nad := range nads {
		link := podnet.NIC{Network: nad}
		if conf := c.NADs[nad].Conf; conf != nil {
			link = conf.Link()
			link.Topology = conf.Topology
		}
		groups[link] = append(groups[link], nad)
	}
	return groups
}

// count fills in a network from the attachments and problems of its NADs.
func (n *NetworkHealth) count(attachments map[string][]ListedAttachment, problems map[string][]string) {
	var own []ListedAttachment
	reasons := sets.New[string]()
	for _, nad := range n.NADs {
		own = append(own, attachments[nad]...)
		reasons.Insert(problems[nad]...)
	}
	nodes := sets.New[string]()
	servers := sets.New[string]()
	for _, a := range own {
		nodes.Insert(a.Node)
		servers.Insert(a.Server)
	}
	n.Nodes = len(nodes.Delete(""))
	n.Servers = sets.List(servers.Delete(""))
	n.Workloads = countWorkloads(own)
	n.Problems = sets.List(reasons)
}

func (n NetworkHealth) weight() []int {
	return []int{n.Workloads.Outage, n.Workloads.AtRisk, len(n.Problems), n.Workloads.Total}
}

// HasFault reports whether the network or one of its workloads has an outage or a risk.
func (n NetworkHealth) HasFault() bool {
	return n.Workloads.Outage+n.Workloads.AtRisk+len(n.Problems) > 0
}
