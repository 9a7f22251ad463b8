// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// NodePorts lists the ports, such as "30080/TCP", whose packets from the physical network never reach a localnet network,
// because another program's flows on the bridge take them. OVN-Kubernetes does that for the node ports of Services.
//
// In its local gateway mode, it does so only for Services with externalTrafficPolicy Local and a host-network endpoint on
// the node.
type NodePorts struct {
	Diverted []string `json:"diverted,omitempty"`
	// Listening are those of them on which the pod listens. The node can't see the sockets of a guest.
	Listening []string `json:"listening,omitempty"`
	// Error says why the flows or the sockets can't be read.
	Error string `json:"error,omitempty"`
}

// CheckInbound checks whether packets from outside hosts are taken away before they reach OVN.
func CheckInbound(e Evidence) Results {
	if e.Subject == nil || e.Node == nil || e.Node.NodePorts == nil {
		return nil
	}
	f := e.Node.NodePorts.finding(e.Node.Bridge, podnet.VMName(e.Subject) != "")
	f.Place = finding.PlaceNodePorts
	return []Result{f}
}

func (p NodePorts) finding(bridge string, isGuest bool) Result {
	const remedy = "use another port, change the Service's nodePort, or map the network to another bridge: see docs/reference/limits.md#node-ports"
	lost := func(ports []string) string {
		return fmt.Sprintf("outside hosts can't reach %s: a flow on bridge %s takes these packets, as OVN-Kubernetes does for a NodePort Service", shortList(ports), bridge)
	}
	switch {
	case p.Error != "":
		return unknown("%s", p.Error)
	case len(p.Listening) > 0:
		return warning(podevent.NodePortsDiverted, "the pod listens, but %s", lost(p.Listening)).advise(remedy)
	case isGuest:
		return warning(podevent.NodePortsDiverted, "%s", lost(p.Diverted)).advise("if the guest listens on one of them, " + remedy)
	}
	return ok("%s; the pod has no TCP or UDP socket there", lost(p.Diverted))
}

func shortList(ports []string) string {
	const most = 12
	if len(ports) <= most {
		return strings.Join(ports, ", ")
	}
	return fmt.Sprintf("%s and %d more up to %s", strings.Join(ports[:most], ", "), len(ports)-most, ports[len(ports)-1])
}
