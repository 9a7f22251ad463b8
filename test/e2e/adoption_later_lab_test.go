// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"net/netip"
	"slices"
	"syscall"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

const laterGrant = `
apiVersion: ovn-dhcp-ipam.io/v1alpha1
kind: NetworkGrant
metadata: {name: later}
spec:
  network: {name: lan}
  namespaces: [default]
  ranges: [{addresses: "2001:db8:1::60-2001:db8:1::6f", subnet: "2001:db8:1::/64"}]
  adoption: {enabled: true}`

// testGrantForAddressInUse opens a range around the working IPv6 address of a guest that sends no neighbor discovery.
func testGrantForAddressInUse(a, _ worldNode) {
	v := a.startImported(a.importedMachine("default", "early"), a.node)
	addr4 := a.hostPrefix(35)
	addr, next := netip.MustParsePrefix("2001:db8:1::60/64"), netip.MustParsePrefix("2001:db8:1::61/64")
	v.useAddress(addr4)
	v.waitForAdopted(addr4)
	v.stopSending()
	v.useAddress(addr)
	a.waitForPing(physicalNetwork, addr.Addr().String())
	a.runIn(v.guest.Netns, "ip", "neighbor", "change", routerPrefix6.Addr().String(), "dev", "eth0", "nud", "permanent")
	a.must(runCommand(a.Lab.InPhys(a.t.Context(), "ip", "neighbor", "change", addr.Addr().String(), "dev", a.Lab.Phys.Bridge, "nud", "permanent")))

	offered := len(v.entry().Adoption.Ranges)
	a.must(a.StopNode(a.node, syscall.SIGTERM)) // so that the time before the adoption lasts
	a.apply(laterGrant)
	v.waitForOfferedRanges(offered + 1)
	a.nbctlOn(a.node, "--wait=hv", "sync")
	if _, err := a.runPing(physicalNetwork, "-w10", []string{addr.Addr().String()}); err != nil {
		a.t.Errorf("the grant has cut the guest off: %v", err)
	}
	a.must(a.StartNode(a.t.Context(), a.node))
	v.waitForAdopted(addr4, addr)
	a.waitForPing(physicalNetwork, addr.Addr().String())

	v.removeAddress(addr)
	v.useAddress(next)
	v.waitForAdopted(addr4, next)
	a.eventually(func() string {
		if listed := v.entry().AllAddrs(); slices.Contains(listed, addr) {
			return fmt.Sprintf("the entry has %v after the guest gave up %s", listed, addr)
		}
		return ""
	})
	a.assertNoEvent(v.pod, podevent.AddressRefused)
}
