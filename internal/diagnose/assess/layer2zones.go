// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// withZoneFaults adds the faults of the tunnels between zones to the finding about the gateway node.
func withZoneFaults(f Result, zones *evidence.Zones) Result {
	if zones == nil || len(zones.Faults) == 0 {
		return f
	}
	const remedy = "give each node its own ID, and each zone a chassis for every other node (docs/guides/layer2.md#zones); beside OVN-Kubernetes, see the log of ovnkube-controller"
	faults := strings.Join(zones.Faults, "; ")
	if f.Verdict == Failed {
		return failed(podevent.ZoneUnreachable, "%s", faults).advise(remedy)
	}
	return warning(podevent.ZoneUnreachable, "%s; but %s", f.Observations[0].Text, faults).advise(remedy).withImpact(finding.AtRisk)
}

// isRouterElsewhere reports whether the network's router is in another zone than the pod.
func (a *attachment) isRouterElsewhere() bool {
	if a.Controller == nil || a.Controller.Zones == nil {
		return false
	}
	zones := a.Controller.Zones
	return !slices.ContainsFunc(zones.Gateways, func(g evidence.GatewayNode) bool { return g.Active && g.Name == zones.Own })
}

// uplinkMAC returns the MAC address on the physical network of the router in the pod's zone.
func (l layer2) uplinkMAC(a *attachment) string {
	if c := a.Controller; c != nil && c.Zones != nil && c.Zones.RouterMAC != "" {
		return c.Zones.RouterMAC
	}
	return l.router.UplinkMAC().String()
}
