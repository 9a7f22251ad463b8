// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// staticRequest returns the static addresses and virtual IPs that an attachment asks for, or nil if there is none. A
// guest that migrates keeps those that it has, whatever the annotations say by now. A mistake in the annotations never
// blocks a migration.
func staticRequest(r podRequest, g state.Guest, ipv6Only bool) (*podnet.Static, error) {
	if g.SourcePod != "" {
		return g.Entry.Static.Request(), nil
	}
	request, err := r.selections.StaticRequest(r.NADKey)
	if i := slices.IndexFunc(request.All(), netip.Addr.Is4); i >= 0 && ipv6Only {
		// Remedy: Remove the IPv4 address from the pod's `ips`, static addresses or virtual IPs.
		err = fmt.Errorf("it asks for %s, but the network has no IPv4: ipam.ipv4 is off", request.All()[i])
	}
	if err != nil && g.Target {
		return nil, nil
	}
	return request, err
}

// asksForStations reports whether a request, which may be nil, explicitly asks for further stations.
func asksForStations(request *podnet.Static) bool {
	return request != nil && request.Appliance != nil && request.Appliance.Stations > 0
}

// checkStatic returns an error if an ADD's request contradicts its other settings.
func checkStatic(a *state.Add) error {
	if a.StaticOnly && a.LeasesIPv4() {
		// Error: network … has no DHCP server (ipam.ipv4 is static), so the pod needs a static IPv4 address
		// Remedy: Give the pod a [static address](../guides/static-addresses.md#ask-for-an-address).
		return fmt.Errorf("network %s has no DHCP server (ipam.ipv4 is static), so the pod needs a static IPv4 address: request one for %s in the annotation %s", a.Network, a.NADKey, selection.StaticAnnotation)
	}
	all := a.Static.All()
	if i := slices.IndexFunc(all, netip.Addr.Is6); i >= 0 && a.IPv6 == nil && !a.IsMigrationTarget() {
		return fmt.Errorf("%s needs IPv6 on the network: set ipam.ipv6 or the network's annotation ovn-dhcp-ipam/ipv6, and for a virtual machine don't set learn to off", all[i])
	}
	if asksForStations(a.Static) && (a.HasVF() || !a.WatchesPort()) && !a.IsMigrationTarget() {
		// Error: DHCP clients behind the VM's NIC on … need a NIC without SR-IOV
		// Remedy: To run DHCP clients such as nested VMs behind the NIC, use neither SR-IOV nor a network with `learn: off`. If the VM has no
		// nested clients, remove `stations` from its annotation `ovn-dhcp-ipam/appliance`.
		return fmt.Errorf("DHCP clients behind the VM's NIC on %s need a NIC without SR-IOV, on a network without learn: off, because the node has to see their DHCP messages", a.NADKey)
	}
	if own := a.Static.IPv4(); own.IsValid() && a.RequiredAddr.IsValid() && !a.IsMigrationTarget() {
		return selection.Blame(fmt.Errorf("annotation %s asks for %s, and ips in the network selection asks the DHCP server for %s: remove one", selection.StaticAnnotation, own, a.RequiredAddr))
	}
	return nil
}
