// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portrows

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// admitOnNode checks that a new pod on a layer3 network has a subnet on its node, and that its NAD names no other.
func (pp *Ports) admitOnNode(p *input.Pod, e input.Entry, conf *podnet.NetConf) (out derived.Outcome, ok bool) {
	if conf.Topology != podnet.TopologyLayer3 || !p.IsAttaching(e) {
		return derived.Outcome{}, true
	}
	why := pp.networks.NodeSubnets.Get(conf.Name).WhyNoNewPods(e.Key.NAD(), p.Node)
	if why == "" {
		return derived.Outcome{}, true
	}
	out = rejectPort(e.Key, false, podevent.NoNodeSubnet, "network %q: %s", conf.Name, why)
	out.Problems[0].Fact = podevent.Fact{Attachment: e.Key.NADKey(), Node: p.Node}
	return out, false
}

// passOnNodeSubnet has the subnet of a port's node written into its entry, if the node can't find it in the port's NAD.
func (pp *Ports) passOnNodeSubnet(out *derived.Outcome, port admittedPort) {
	if port.nad == nil || len(port.nad.NodeSubnets.Items) == 0 {
		return
	}
	subnet := pp.networks.NodeSubnets.Get(port.network).Subnets[port.pod.Node]
	known := port.nad.NodeSubnets.SubnetOf(port.pod.Node)
	if port.entry.NodeSubnet != nil {
		known = *port.entry.NodeSubnet
	}
	if subnet.IsValid() && subnet != known {
		out.NodeSubnet = &derived.NodeSubnetEdit{Subnet: subnet, IsAwaited: port.pod.IsAttaching(port.entry)}
	}
}
