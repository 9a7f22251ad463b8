// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestImportOf100Guests takes a full node on a static VLAN to Enforce, with one call of audit just after the daemon's restart.
// TestPromisedPaceOfImport has the rates and times.
func TestImportOf100Guests(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	for _, frameCap := range []int{12, 0} {
		t.Run(fmt.Sprint("cap ", frameCap), func(t *testing.T) { testImport(t, 100, frameCap) })
	}
}

func testImport(t *testing.T, guests, frameCap int) {
	w := newKubeWorld(t, site.Options{NodeArgs: append([]string{fmt.Sprint("--max-frame-rate=", frameCap)}, metricsArgs...)})
	w.prioritizeOVS()
	w.setIPAM(podnet.IPAM{IPv4: podnet.IPv4Static})
	for _, namespace := range []string{"default", "tenant"} {
		w.setPortSecurity("lan", namespace, "Audit", "subnets: [10.1.192.0/24]")
	}
	f := &auditedFleet{kubeWorld: w, addrs: map[string][]netip.Addr{}, expected: map[string]string{}}
	var vms []*importedVM
	var addrs []netip.Addr
	for i := range byte(guests) {
		vms = append(vms, f.startGuest("default", fmt.Sprint("guest", i), 0, 20+i))
		addrs = append(addrs, w.hostPrefix(20+i).Addr())
	}
	waitForAll := func(state string) {
		for _, v := range vms {
			w.waitForAuditState(v.pod, state)
		}
	}
	contested := f.useInTwoNamespaces(10)
	waitForAll(assess.AuditNotReady)
	w.must(w.StopNode(0, syscall.SIGKILL))
	w.must(w.StartNode(t.Context(), 0))

	var stderr strings.Builder
	cmd := w.auditCommand("-n", "default", "--gateway", w.Lab.Phys.Gateway.String(), "-o", "yaml")
	cmd.Stderr = &stderr
	began := time.Now()
	out, err := cmd.Output()
	t.Logf("audit took %.0f s, and said:\n%s", time.Since(began).Seconds(), &stderr)
	if grants := string(out); err != nil || strings.Count(grants, " uses ") != guests || strings.Contains(grants, contested.String()+"\n") {
		t.Fatalf("audit has ended with %v, and printed:\n%s", err, grants)
	}
	pings, stop := w.startPingRounds(addrs)
	began = time.Now()
	w.applyGrant(string(out))
	for i, v := range vms { // They take turns, in any order.
		poll.Within(t, 15*time.Minute, poll.True("the adoption of "+addrs[i].String(), func() bool {
			e, _ := w.entry(v.pod, "default/lan")
			return e.Adoption.Grants(addrs[i])
		}))
	}
	waitForAll(assess.AuditReady)
	t.Logf("all guests were ready %.0f s after the grant", time.Since(began).Seconds())
	w.deleteObject("NetworkGrant", "", "lan-default")
	waitForAll("")
	pings.assertNoLoss("with Enforce")
	stop()

	worldNode{w.world, 0}.removeVLAN()
	poll.Within(t, waitTimeout+time.Minute, poll.True("the series that raises the alert", func() bool {
		return strings.Contains(fmt.Sprint(alarmSeries.FindAllString(w.getFromNodeDaemon("/metrics"), -1)), podevent.SiteUnreachable)
	}))
}

// TestImportWhileOriginalRuns grants an address that a host on the physical network still has.
func TestImportWhileOriginalRuns(t *testing.T) {
	t.Parallel()
	w := newKubeWorld(t, site.Options{})
	w.setIPAM(podnet.IPAM{IPv4: podnet.IPv4Static})
	addr := w.hostPrefix(20)
	w.changePhysAddr("add", addr)
	w.setPortSecurity("lan", "default", "Audit", "adoption: {enabled: true}",
		"ranges: [{addresses: 10.1.192.20, subnet: 10.1.192.0/24, gateway: 10.1.192.1}]")
	v := w.startImported(w.importedMachine("default", "db"), 0)
	v.useAddress(addr)
	w.waitForAdminReport([]string{"status", "--problems"}, "AddressNotAdopted")
	w.waitForAdminReport([]string{"health"}, "AT RISK: AddressNotAdopted", "the host with MAC address")

	w.changePhysAddr("del", addr)
	w.waitForAuditState(v.pod, assess.AuditReady)
	w.waitForAdminReport([]string{"status"}, "10.1.192.20/24 adopted never audit:ready -")
	w.waitForReachable(addr.Addr().String())
}

// useInTwoNamespaces starts two guests that use an address one after the other, so that no probe finds a conflict.
func (f *auditedFleet) useInTwoNamespaces(host byte) netip.Addr {
	for _, namespace := range []string{"tenant", "default"} {
		f.runInPhys("ip neighbor flush to " + f.hostPrefix(host).Addr().String())
		v := f.startGuest(namespace, "rival-"+namespace, 0, host)
		f.waitForAuditState(v.pod, assess.AuditNotReady)
		v.removeAddress(f.hostPrefix(host))
	}
	return f.hostPrefix(host).Addr()
}
