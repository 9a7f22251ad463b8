// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// checkUplink compares the MTU of the bridge's uplinks with the network's.
func (n networkNode) checkUplink() NetworkCheck {
	found, why := n.onVLAN()
	if found == nil {
		return why
	}
	up := slices.DeleteFunc(slices.Clone(found.Uplinks), func(u evidence.Device) bool { return u.Down })
	// Replies prove that there is a way out, such as a tunnel or a DHCP server on the node itself.
	hasReplies := len(n.neighbors()) > 0 || !n.network.isLayer2() && len(n.servers()) > 0 || n.pod.siteAnswers()
	switch {
	case found.UplinkError != "":
		return unknown("can't read the uplinks: %s", found.UplinkError).showing("")
	case len(up) == 0 && hasReplies:
		return unknown("bridge %s has no port with a network device that is up", n.Answer.Bridge).showing("")
	case len(found.Uplinks) == 0:
		return failed(podevent.SiteUnreachable, "bridge %s has no uplink", n.Answer.Bridge).causedBy(finding.NoUplink).showing("none")
	case len(up) == 0:
		seen, cause := siterules.ExplainMissingLink(found.Uplinks[0].Name, found.Uplinks[0].MTU)
		return failed(podevent.SiteUnreachable, "%s", seen).causedBy(cause).showing("down")
	}
	byMTU := func(a, b evidence.Device) int { return a.MTU - b.MTU }
	least, greatest := slices.MinFunc(up, byMTU), slices.MaxFunc(up, byMTU)
	switch mtu := n.network.Conf.MTU; {
	case least.MTU == 0:
		return unknown("Open vSwitch doesn't know the MTU of uplink %s", least.Name).showing("")
	case least.MTU < mtu && greatest.MTU >= mtu:
		r := warning(podevent.LargePacketsLost, "port %s has MTU %d, less than the network's %d, but %s has %d", least.Name, least.MTU, mtu, greatest.Name, greatest.MTU).
			advise("nothing if the network doesn't use that port; otherwise raise its MTU")
		return r.showing(fmt.Sprint(least.MTU))
	}
	return n.compareMTU(least, 0).showing(fmt.Sprint(least.MTU))
}

// checkTunnel compares the largest packet that fits into the node's tunnels with the network's MTU.
func (n networkNode) checkTunnel() NetworkCheck {
	found := n.Answer.Network
	switch {
	case found == nil:
		return olderDaemon()
	case found.TunnelError != "":
		return unknown("can't read the tunnels: %s", found.TunnelError).showing("")
	case found.Tunnel == nil:
		return skipped("the node has no tunnel with a route to another node").showing("")
	}
	return n.compareMTU(*found.Tunnel, found.TunnelOverhead).showing(fmt.Sprint(found.Tunnel.MTU - found.TunnelOverhead))
}

// compareMTU checks that the network's packets fit through a device. A smaller MTU from the DHCP server takes precedence over the
// network's, but only for addresses that the server leases.
func (n networkNode) compareMTU(device evidence.Device, overhead int) Result {
	fits := device.MTU - overhead
	if fits >= n.network.Conf.MTU {
		return ok("%s has MTU %d, enough for packets of %d bytes", device.Name, device.MTU, fits)
	}
	r := n.pod.judgeBottleneck(evidence.Bottleneck{Device: device, Overhead: overhead, MTU: n.network.Conf.MTU})
	offers := offersOf(n.servers())
	if len(offers) == 0 {
		offers = n.network.usual
	}
	if len(offers) == 0 || slices.ContainsFunc(offers, func(s evidence.Server) bool { return s.MTU == 0 || s.MTU > fits }) {
		return r
	}
	r.Verdict = Warning
	return r.alsoSeen("only pods and VMs that use the DHCP server's MTU of %d can send full-size packets", offers[0].MTU)
}
