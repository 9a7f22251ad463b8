// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// nodeFaultPlaces returns the places that are listed only if the node has found a fault there. They come last, because
// the attachment gets its address in spite of them.
func (a *attachment) nodeFaultPlaces() (faults []place) {
	if a.Node == nil {
		return nil
	}
	if a.Node.FilterError != "" {
		faults = append(faults, place{finding.PlaceFilters, lookAtFilterError})
	}
	if a.Node.Unpoliced && a.hasEgressLimit() {
		faults = append(faults, place{finding.PlaceBandwidth, lookAtUnenforcedLimit})
	}
	return faults
}

func (a *attachment) hasEgressLimit() bool {
	if a.Subject == nil {
		return false
	}
	limits, err := podnet.ParseBandwidth(a.Subject.Annotations)
	return err == nil && limits.Egress > 0
}

func lookAtUnenforcedLimit(a *attachment) Result {
	return warning(podevent.BandwidthNotEnforced, "%s is not enforced: the node's interface has no policing filter, because the kernel rejected it or the pod was annotated after it started", podnet.EgressBandwidthAnnotation).
		advise("check that the node has Open vSwitch's kernel datapath and the modules sch_ingress, cls_matchall, cls_basic and act_police (search ovs-vswitchd's log for \"policing\"); then " + a.recreate())
}

func lookAtBottleneck(a *attachment) Result { return a.judgeBottleneck(*a.Node.Bottleneck) }

func (a *attachment) judgeBottleneck(b evidence.Bottleneck) Result {
	fits := b.Device.MTU - b.Overhead
	remedy := fmt.Sprintf("raise the MTU of %s and of the network behind it to %d; or, for an MTU of %d, %s",
		b.Device.Name, b.MTU+b.Overhead, fits, a.changeNetwork("mtu"))
	owner := "network"
	if a.Subject != nil {
		owner = "interface"
		remedy += ", then " + a.recreate()
	}
	return failed(podevent.LargePacketsLost, "the %s has MTU %d, but packets above %d bytes can't leave the node, because %s has MTU %d", owner, b.MTU, fits, b.Device.Name, b.Device.MTU).advise(remedy)
}

func lookAtFilterError(a *attachment) Result {
	return failed(podevent.FiltersNotInstalled, "the interface lacks some of the node's filters: %s", a.Node.FilterError).
		advise("recreate the pod without hostUsers: false, if it has that; otherwise give the node Linux 5.16 or later with the modules nf_tables, nft_limit, nft_dup_netdev and nft_fwd_netdev (docs/operations/security.md#the-nodes-filters)")
}
