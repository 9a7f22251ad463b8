// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// CheckInbound checks whether packets from outside hosts are taken away before they reach OVN.
func CheckInbound(e evidence.Evidence) Results {
	if e.Subject == nil || e.Node == nil || e.Node.NodePorts == nil {
		return nil
	}
	f := judgeNodePorts(*e.Node.NodePorts, e.Node.Bridge, podnet.VMName(e.Subject) != "")
	f.Place = finding.PlaceNodePorts
	return []Result{f}
}

func judgeNodePorts(p evidence.NodePorts, bridge string, isGuest bool) Result {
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
