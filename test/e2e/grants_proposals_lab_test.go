//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"regexp"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

var proposedGrant = regexp.MustCompile(`\{apiVersion: .*\}`)

// applyProposal waits for an Event whose NetworkGrant has a text, and for trace to show the same grant. It applies that as it is.
func (w kubeWorld) applyProposal(pod *corev1.Pod, reason, text string) {
	w.t.Helper()
	w.waitForPodEvent(pod, reason, text)
	proposal := proposedGrant.FindString(w.matchingEvents(w.podEvents(pod), reason, text)[0].Message)
	w.waitForReport(0, w.traceArgs(pod, 0), proposal)
	w.applyGrant(proposal)
}

// TestProposedGrants has workloads try what they are not granted, and applies the grants that their Events propose.
func TestProposedGrants(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	const virtualIP = "[{network: lan, range: 10.1.192.30, subnet: 10.1.192.0/24, namespaces: [default]}]"
	w := newKubeWorld(t, site.Options{ControllerArgs: []string{"--static-ranges", virtualIP}})
	w.testProposedVirtualMAC()
	w.testProposedStations()
	w.testProposedAdoption()
}

func (w kubeWorld) testProposedVirtualMAC() {
	start := func(name string) (*corev1.Pod, string) {
		pod := w.podWithStaticAddresses("default", name, 0, "", exampleVirtualIP.String())
		pod.Annotations[selection.ApplianceAnnotation] = "true"
		call := w.prepareAdd(pod, w.lan)
		w.callCNI(0, call)
		w.runIn(call.ContainerID, "sh", "-ec", `
			echo 1 >/proc/sys/net/ipv4/conf/all/arp_ignore
			ip link add vrrp link net1 address `+exampleVirtualMAC.String()+` up type macvlan
			ip addr add 10.1.192.30/32 dev vrrp`)
		return pod, call.ContainerID
	}
	gateway := w.Lab.Phys.Gateway.String()
	pod, netns := start("before")
	w.must(w.checkNoPingReply(netns, "-I", "vrrp", gateway))
	w.applyProposal(pod, podevent.VirtualMACDropped, "privileges: {virtualMACs: ['00:00:5e:00:01:33']}")
	w.runIn(netns, "ip", "link", "del", "vrrp")
	_, netns = start("after")
	w.waitForPing(netns, "-I", "vrrp", gateway)
}

// testProposedStations starts a new VM after each grant, since a VM gets its privileges when it starts.
func (w kubeWorld) testProposedStations() {
	var stations byte
	start := func(name string, reachable int) *hypervisor {
		m := w.machineOnLAN(name)
		m.Annotations = map[string]string{selection.ApplianceAnnotation: "true"}
		v := w.startVM(m, 0)
		h := &hypervisor{vm: v, at: worldNode{w.world, 0}, home: w.world, guest: w.bootGuestOnline(v)}
		for range reachable {
			stations++
			w.waitForPing(physicalNetwork, h.waitForPinned(h.startStation(stations), 1).String())
		}
		return h
	}
	h := start("none", 0)
	h.startStation(100)
	w.applyProposal(h.pod, podevent.ForeignMACDropped, "privileges: {stations: 1}")
	h = start("one", 1)
	h.startStation(101)
	w.applyProposal(h.pod, podevent.StationRejected, "privileges: {stations: 2}")
	start("two", 2)
}

// testProposedAdoption adds two addresses to a running guest. The network has no open range before the first.
func (w kubeWorld) testProposedAdoption() {
	v := w.startImported(w.importedMachine("default", "imported"), 0)
	v.useAddress(v.result[0])
	w.waitForPing(physicalNetwork, v.result[0].Addr().String())
	for n, want := range []struct{ reason, text string }{
		{podevent.PortSecurityDropped, "[{addresses: 10.1.192.40, subnet: 10.1.192.0/24}], adoption: {enabled: true}"},
		{podevent.AddressNotAdopted, "[{addresses: 10.1.192.41, subnet: 10.1.192.0/24}], adoption: {enabled: true, addressesPerNIC: 2}"},
	} {
		addr := w.hostPrefix(byte(40 + n))
		v.useAddress(addr)
		w.applyProposal(v.pod, want.reason, want.text)
		w.waitForPodEvent(v.pod, podevent.AddressAdopted, addr.Addr().String())
		w.waitForPing(physicalNetwork, addr.Addr().String())
	}
}
