// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/containernetworking/cni/pkg/types"
	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/adopted"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestAdoptionRecords checks in two zones that an adopted address is remembered, and has one owner.
func TestAdoptionRecords(t *testing.T) {
	zones := func(t *testing.T) (worldNode, worldNode) {
		return startTwoZonesWith(t, adoptionOptions(1, "addressesPerNamespace: 2"))
	}
	cases := map[string]func(a, b worldNode){
		"later start":       testAdoptedAtLaterStart,
		"another namespace": testAdoptedAddressIsProtected,
		"two zones at once": testZonesAdoptAtOnce,
		"share":             testNamespaceShare,
		"unseen guest":      testUnseenGuestAdopts,
	}
	for name, run := range cases {
		cases[name] = func(a, b worldNode) {
			run(a, b)
			a.releaseAllAdopted()
		}
	}
	runCases(t, zones, cases)
}

// adoptionRecords returns the records of adopted addresses, by the names of their Leases or files.
func (w *world) adoptionRecords() map[string]adopted.Record {
	w.t.Helper()
	if w.controlPlane == nil {
		return w.adoptionFiles()
	}
	leases, err := w.controlPlane.Client.CoordinationV1().Leases(site.Namespace).List(w.t.Context(), metav1.ListOptions{LabelSelector: adopted.Key})
	w.must(err)
	records := map[string]adopted.Record{}
	for _, lease := range leases.Items {
		records[lease.Name], err = adopted.FromLease(&lease)
		w.must(err)
	}
	return records
}

func (w *world) deleteAdoptionRecord(name string) {
	w.t.Helper()
	if w.controlPlane == nil {
		w.must(os.Remove(name))
		return
	}
	w.deleteObject("Lease", site.Namespace, name)
}

// adoptionFiles returns the records of adopted addresses in the directory of objects, by their paths.
func (w *world) adoptionFiles() map[string]adopted.Record {
	w.t.Helper()
	paths, err := filepath.Glob(filepath.Join(w.Objects, "adopted-*.json"))
	w.must(err)
	records := map[string]adopted.Record{}
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if os.IsNotExist(err) {
			continue // it has just been deleted
		}
		w.must(err)
		var lease coordinationv1.Lease
		w.must(json.Unmarshal(text, &lease))
		records[path], err = adopted.FromLease(&lease)
		w.must(err)
	}
	return records
}

// waitForAdoptionRecords waits for exactly these records, each given as "ADDRESS VM running" or "ADDRESS VM stopped".
func (w *world) waitForAdoptionRecords(want ...string) {
	w.t.Helper()
	w.eventually(func() string {
		var got []string
		for _, r := range w.adoptionRecords() {
			state := "stopped"
			if r.Expires.IsZero() {
				state = "running"
			}
			got = append(got, fmt.Sprint(r.Addr, " ", r.VM, " ", state))
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			return fmt.Sprintf("the records are %q, want %q", got, want)
		}
		return ""
	})
}

// releaseAllAdopted deletes each record once its VM has stopped, as an administrator can.
func (w *world) releaseAllAdopted() {
	w.t.Helper()
	w.eventually(func() string {
		for name, r := range w.adoptionRecords() {
			if r.Expires.IsZero() {
				return fmt.Sprintf("VM %s still has %s", r.VM, r.Addr)
			}
			w.deleteAdoptionRecord(name)
		}
		return ""
	})
}

// startAdopting starts an imported VM whose guest uses the address of a host.
func (h worldNode) startAdopting(namespace, name string, host byte) *importedVM {
	h.t.Helper()
	v := h.startImported(h.importedMachine(namespace, name), h.node)
	v.useAddress(h.hostPrefix(host))
	return v
}

// editEntry changes the NIC's entry behind the daemons' backs.
func (v *importedVM) editEntry(edit func(*podnet.Entry)) {
	v.w.t.Helper()
	v.w.editEntry(v.pod, v.nadKey(), edit)
}

// assertGatewayLacksNeighbor checks that no ARP of a guest has reached the physical network's gateway.
func (v *importedVM) assertGatewayLacksNeighbor() {
	v.w.t.Helper()
	out, err := v.w.Lab.InPhys(v.w.t.Context(), "ip", "neigh").Output()
	v.w.must(err)
	if strings.Contains(string(out), v.mac.String()) {
		v.w.t.Errorf("the gateway has learned the guest's MAC address:\n%s", out)
	}
}

// eraseNorthbound deletes our rows in the northbound database while no controller runs, and starts a new one.
func (w *world) eraseNorthbound() {
	w.t.Helper()
	w.must(w.StopController(0, syscall.SIGKILL))
	for _, table := range []string{"Logical_Switch", "Port_Group", "Address_Set", "DHCP_Options"} {
		w.nbctl("--all", "destroy", table)
	}
	w.must(w.StartController())
}

func testAdoptedAtLaterStart(a, b worldNode) {
	addr := a.hostPrefix(10)
	first := a.startAdopting("default", "db", 10)
	first.waitForAdopted(addr)
	a.waitForAdoptionRecords("10.1.192.10 db running")
	a.eventually(func() string {
		if lease := a.lease(first.mac.String()); lease != nil {
			return fmt.Sprintf("the unused lease %v isn't released", lease)
		}
		return ""
	})
	first.stop()
	a.waitForAdoptionRecords("10.1.192.10 db stopped")

	// Each start sends a DISCOVER to look for a running DHCP client with the same MAC address, and takes no offer.
	requests := func() (n int) {
		for line := range strings.Lines(a.Lab.DHCP.Log()) {
			if strings.Contains(line, "DHCPREQUEST") && strings.Contains(line, first.mac.String()) {
				n++
			}
		}
		return n
	}
	before := requests()
	startPinned := func() *importedVM {
		v := b.startImported(first.machine, b.node)
		if !slices.Equal(v.result, []netip.Prefix{addr}) {
			b.t.Errorf("the ADD gives %v, want %s", v.result, addr)
		}
		if mismatch := v.adoptionMismatch([]netip.Prefix{addr}); mismatch != "" {
			b.t.Errorf("before the guest has sent anything (-want +got):\n%s", mismatch)
		}
		v.addAddress(addr)
		b.assertPing(v.guest.Netns, a.Lab.Phys.Gateway.String())
		b.assertNoEvent(v.pod, podevent.AddressAdopted)
		a.waitForAdoptionRecords("10.1.192.10 db running")
		return v
	}
	startPinned().stop()
	b.eraseNorthbound()
	startPinned().stop()
	if n := requests() - before; n > 0 {
		a.t.Errorf("the later starts have asked for %d leases", n)
	}
}

func testAdoptedAddressIsProtected(a, b worldNode) {
	running, stopped := a.startAdopting("default", "web", 11), a.startAdopting("default", "archive", 12)
	running.waitForAdopted(a.hostPrefix(11))
	stopped.waitForAdopted(a.hostPrefix(12))
	stopped.stop()
	a.waitForAdoptionRecords("10.1.192.11 web running", "10.1.192.12 archive stopped")
	const kept = "10.1.192.12 is kept for the stopped VM default/archive"

	other := b.startAdopting("tenant", "newcomer", 11)
	b.waitForPodEvent(other.pod, podevent.AddressNotAdopted, "10.1.192.11")
	other.removeAddress(a.hostPrefix(11))
	other.useAddress(a.hostPrefix(12))
	b.waitForPodEvent(other.pod, podevent.AddressNotAdopted, kept)
	other.removeAddress(a.hostPrefix(12))
	other.useAddress(a.hostPrefix(1))
	b.waitForPodEvent(other.pod, podevent.AddressNotAdopted, "10.1.192.1,")
	other.removeAddress(a.hostPrefix(1))

	other.editEntry(func(e *podnet.Entry) { e.Adoption.Granted = []podnet.AdoptedAddress{{Addr: a.hostPrefix(12)}} })
	b.eventually(func() string {
		if granted := other.entry().Adoption.Addrs(); len(granted) > 0 {
			return fmt.Sprintf("the forged grant %v stays", granted)
		}
		return ""
	})
	if addresses := b.nbctl("lsp-get-addresses", other.port()); strings.Contains(addresses, "10.1.192.12") {
		b.t.Errorf("after the forged grant, the port has %s", addresses)
	}
	other.assertGatewayLacksNeighbor()
	other.stop()

	m := b.importedMachine("tenant", "clone")
	m.NIC("nic1").MAC = stopped.mac.String()
	clone := b.startImported(m, b.node)
	clone.useAddress(a.hostPrefix(12))
	b.waitForPodEvent(clone.pod, podevent.AddressNotAdopted, kept)
	clone.stop()

	pod := b.podWithStaticAddresses("default", "asks-for-it", b.node, "10.1.192.12", "")
	b.assertCallFails(b.node, b.prepareAdd(pod, b.lan), types.ErrInvalidNetworkConfig, kept)
	b.must(b.Delete("pod", pod.Namespace, pod.Name))

	a.waitForAdoptionRecords("10.1.192.11 web running", "10.1.192.12 archive stopped")
	a.waitForGuestReachable(running.guest, a.hostPrefix(11))
	running.stop()
}

func testZonesAdoptAtOnce(a, b worldNode) {
	addr := a.hostPrefix(13)
	guests := []*importedVM{a.startImported(a.importedMachine("default", "left"), a.node), b.startImported(b.importedMachine("tenant", "right"), b.node)}
	for _, v := range guests {
		v.useAddress(addr)
	}
	a.eventually(func() string {
		if guests[1].entry().Adoption.Grants(addr.Addr()) {
			slices.Reverse(guests)
		}
		if !guests[0].entry().Adoption.Grants(addr.Addr()) {
			return "neither guest has the address"
		}
		return ""
	})
	winner, loser := guests[0], guests[1]
	winner.waitForAdopted(addr)
	a.waitForPodEvent(winner.pod, podevent.AddressAdopted, "10.1.192.13")
	a.waitForPodEvent(loser.pod, podevent.AddressNotAdopted, "10.1.192.13")
	a.assertNoEvent(loser.pod, podevent.AddressAdopted)
	a.waitForAdoptionRecords("10.1.192.13 " + podnet.VMName(winner.pod) + " running")
	winner.w.waitForGuestReachable(winner.guest, addr)
	loser.assertGatewayLacksNeighbor()
	loser.stop()
	winner.stop()
}

// testNamespaceShare has a namespace use new addresses and new MAC addresses, in both zones.
func testNamespaceShare(a, b worldNode) {
	v := a.startAdopting("tenant", "first", 20)
	v.waitForAdopted(a.hostPrefix(20))
	v.removeAddress(a.hostPrefix(20))
	v.useAddress(a.hostPrefix(21))
	v.waitForAdopted(a.hostPrefix(21))
	v.stop()
	v = b.startAdopting("tenant", "second", 22)
	v.waitForAdopted(a.hostPrefix(22))
	v.stop()
	v = a.startAdopting("tenant", "third", 23)
	a.waitForPodEvent(v.pod, podevent.AddressNotAdopted, "addressesPerNamespace")
	v.stop()
	v = a.startAdopting("default", "neighbor", 20)
	v.waitForAdopted(a.hostPrefix(20))
	v.stop()
	a.waitForAdoptionRecords("10.1.192.20 neighbor stopped", "10.1.192.21 first stopped", "10.1.192.22 second stopped")
}

// testUnseenGuestAdopts stands in for the node daemon of a guest on a virtual function, because the lab's devices show
// the node every frame.
func testUnseenGuestAdopts(a, _ worldNode) {
	addr, outside, leased := a.hostPrefix(30), a.hostPrefix(77), a.hostPrefix(78)
	v := a.startImported(a.importedMachine("default", "unseen"), a.node)
	a.must(a.StopNode(a.node, syscall.SIGKILL))
	v.editEntry(func(e *podnet.Entry) {
		e.Claims.Unseen = true
		e.SetLeased(leased)
	})
	v.useAddress(addr)
	v.useAddress(outside)
	a.eventually(func() string {
		if learned := v.entry().Adoption.Learned; !slices.Contains(learned, addr.Addr()) || !slices.Contains(learned, outside.Addr()) {
			return fmt.Sprintf("the learned addresses are %v", learned)
		}
		return ""
	})
	a.assertMatchesParsed()
	a.must(a.checkNoPingReply(v.guest.Netns, a.Lab.Phys.Gateway.String()))
	v.assertGatewayLacksNeighbor()
	v.removeAddress(outside)

	// ARP from the guest's lease still reaches other hosts.
	v.addAddress(leased)
	a.eventually(func() string {
		arping := []string{"arping", "-c", "1", "-w", "1", "-I", "eth0", "-s", leased.Addr().String(), a.Lab.Phys.Gateway.String()}
		if out, err := a.Lab.InNetns(a.t.Context(), v.guest.Netns, "busybox", arping...).CombinedOutput(); err != nil {
			return fmt.Sprintf("ARP from the lease: %v: %s", err, out)
		}
		return ""
	})
	v.removeAddress(leased)

	a.must(a.StartNode(a.t.Context(), a.node))
	v.waitForAdopted(addr)
	a.waitForGuestReachable(v.guest, addr)
	v.stop()
}
