// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// secondNAD returns a NAD of the network "second", with these further fields.
func secondNAD(fields string) string {
	return edited(fixture.NAD, "name: net", "name: second", "ns/net", "ns/second", `"name":"net",`, `"name":"second",`+fields)
}

// onFirstSegment puts secondNAD on the physical network and VLAN of fixture.NAD.
const onFirstSegment = `"physicalNetworkName":"net",`

// onSecond moves a pod from fixture.NAD to secondNAD.
func onSecond(pod string) string { return strings.Replace(pod, `"ns/net"`, `"ns/second"`, 1) }

// addressesOfPorts returns the column addresses of the ports of p1 on the first network and p2 on the second. It has "none"
// for a port that doesn't exist.
func (b *bench) addressesOfPorts() [2]string {
	found := [2]string{"none", "none"}
	names := [2]string{podnet.PortName("ns/net", "ns", "p1"), podnet.PortName("ns/second", "ns", "p2")}
	for _, port := range b.db.All().Ports {
		for i, name := range names {
			if port.Name == name {
				found[i] = strings.Join(port.Addresses, ",")
			}
		}
	}
	return found
}

func (b *bench) wantAddressesOfPorts(when, first, second string) {
	b.t.Helper()
	if got, want := b.addressesOfPorts(), [2]string{first, second}; got != want {
		b.t.Errorf("%s: the ports have %q, want %q", when, got, want)
	}
}

func withClientID(pod string) string {
	pod = strings.Replace(pod, `,"dhcp":{"broadcast":true}`, "", 1)
	return strings.Replace(pod, `"ipam_mode":"dhcp"`, `"ipam_mode":"dhcp","dhcp":{"client_id":"616263"}`, 1)
}

func TestOneOwnerOnSegment(t *testing.T) {
	const own = mac1 + " 192.0.2.1"
	original := fixture.Pod("p1", mac1, "192.0.2.1/24")
	for name, c := range map[string]struct{ original, copy, reason, rejected, admitted string }{
		"MAC address of a pod": {original, fixture.Pod("p2", mac1, ""), `whose network "net" is on the same VLAN`, "none", mac1},
		"MAC address of a VM":  {fixture.VM("p1", mac1, "192.0.2.1/24", "bound"), asGuest(fixture.Pod("p2", mac1, ""), ""), podevent.MACAddressInUse, "none", mac1},
		"IP address":           {original, fixture.Pod("p2", mac2, "192.0.2.1/24"), podevent.AddressInUse, mac2, mac2 + " 192.0.2.1"},
		"client identifier":    {withClientID(original), withClientID(fixture.Pod("p2", mac2, "")), podevent.DHCPClientIDInUse, "none", mac2},
	} {
		t.Run(name, func(t *testing.T) {
			withRanges(t, "[]", func(b *bench) {
				b.change(onSecond(c.copy))
				b.wantAddressesOfPorts("with the copy", own, c.rejected)
				b.wantProblem("with the copy", c.reason)
				if d, _ := b.changesByLoss(true); d != "" {
					b.t.Errorf("the loss of the database has changed the rows:\n%s", d)
				}
				b.change(secondNAD(onFirstSegment + `"vlanID":7,`))
				b.wantAddressesOfPorts("on another VLAN", own, c.admitted)
				b.wantProblem("on another VLAN", "")
			}, fixture.NAD, secondNAD(onFirstSegment), c.original)
		})
	}
}

func TestOwnerOnSegmentIsInOtherZone(t *testing.T) {
	original := strings.Replace(fixture.VM("p1", mac1, "192.0.2.1/24", "bound"), "nodeName: n1", "nodeName: n2", 1)
	startBenchInZone(t, "z1", func(b *bench) {
		b.change(onSecond(asGuest(fixture.Pod("p2", mac1, ""), "")))
		b.wantAddressesOfPorts("with the copy", "none", "none")
		b.wantProblem("with the copy", podevent.MACAddressInUse)
		b.change("- Pod ns/p1")
		b.wantAddressesOfPorts("without the original", "none", mac1)
	}, fixture.NAD, secondNAD(onFirstSegment), zonedNode("n1", "z1", "True"), zonedNode("n2", "z2", "True"), original)
}

// Up to v0.4.0, two networks on one segment could each have a port with the same address. Here the rows get into that
// state because a network moves to the segment of the other.
func TestRunningDuplicatesOnSegmentStay(t *testing.T) {
	first := fixture.Pod("p1", mac1, "192.0.2.1/24")
	for name, c := range map[string]struct{ mac, ip string }{
		"MAC address": {mac1, "192.0.2.2"},
		"IP address":  {mac2, "192.0.2.1"},
	} {
		t.Run(name, func(t *testing.T) {
			withRanges(t, "[]", func(b *bench) {
				b.change(secondNAD(onFirstSegment))
				b.wantAddressesOfPorts("on one segment", mac1+" 192.0.2.1", c.mac+" "+c.ip)
				b.wantProblem("on one segment", podevent.AddressContested)
				if d, _ := b.changesByLoss(true); d != "" {
					b.t.Errorf("the loss of the database has changed the rows:\n%s", d)
				}
			}, fixture.NAD, secondNAD(""), first, onSecond(fixture.Pod("p2", c.mac, c.ip+"/24")))
		})
	}
}

func TestStaticAddressOfOtherNetworkOnSegment(t *testing.T) {
	withRanges(t, virtualMACGrants, func(b *bench) {
		b.wantAnswer("ns", "p1", "is in use by pod ns/p2")
	}, fixture.NAD, secondNAD(onFirstSegment), onSecond(fixture.Pod("p2", mac2, "192.0.2.10/24")), entryPod("ns", 1, asksOwn))
}

// asTarget turns a pod into the target of a migration of the VM with a name.
func asTarget(pod, vm string) string {
	return strings.Replace(pod, "  annotations:", "  labels: {vm.kubevirt.io/name: "+vm+", kubevirt.io/migrationJobUID: job, kubevirt.io/nodeName: elsewhere}\n  annotations:", 1)
}

func (b *bench) wantPortExists(when, nad, pod string) {
	b.t.Helper()
	name := podnet.PortName(nad, "ns", pod)
	if !slices.ContainsFunc(b.db.All().Ports, func(p nbdb.Port) bool { return p.Name == name }) {
		b.t.Errorf("%s: port %s doesn't exist:\n%s", when, name, b.m.reported())
	}
}

func TestRunningDuplicateMigrates(t *testing.T) {
	withRanges(t, "[]", func(b *bench) {
		b.change(secondNAD(onFirstSegment))
		b.change(asTarget(fixture.Pod("target", mac1, ""), "p1"))
		b.wantPortExists("in the migration", "ns/net", "target")
	}, fixture.NAD, secondNAD(""), fixture.VM("p1", mac1, "192.0.2.1/24", "bound"), onSecond(fixture.VM("p2", mac1, "192.0.2.2/24", "bound")))
}

func TestMigrationToOtherNetworkOutranksCopy(t *testing.T) {
	withRanges(t, "[]", func(b *bench) {
		b.change(asGuest(fixture.Pod("copy", mac1, ""), ""))
		b.change(onSecond(asTarget(fixture.Pod("target", mac1, ""), "p1")))
		b.wantPortExists("in the migration", "ns/second", "target")
	}, fixture.NAD, secondNAD(onFirstSegment), fixture.VM("p1", mac1, "192.0.2.1/24", "bound"))
}

func TestObserverLeavesOutRejectedAddress(t *testing.T) {
	withRanges(t, "[]", func(b *bench) {
		b.change(onSecond(fixture.Pod("p2", mac2, "192.0.2.1/24")))
		observer := derive.NewObserver(derive.Options{PluginType: DefaultPluginType})
		for nad, pod := range map[string]string{"net": "p1", "second": "p2"} {
			observer.SetNAD("ns/"+nad, b.m.Object(object.KindNAD, "ns", nad))
			observer.SetPod("ns/"+pod, b.m.Pod("ns", pod))
		}
		observer.Update(time.Now())
		if first, second := observer.Attachments("ns/p1"), observer.Attachments("ns/p2"); len(first) != 1 || len(second) != 0 {
			b.t.Errorf("the Observer gives the holder %v, and the rejected pod %v", first, second)
		}
	}, fixture.NAD, secondNAD(onFirstSegment), fixture.Pod("p1", mac1, "192.0.2.1/24"))
}

// Up to v0.4.0, a pod of another network could take the address of a stopped VM. It keeps that while it runs.
func TestAdoptedAddressTakenOnOtherNetwork(t *testing.T) {
	withRanges(t, openRange(""), func(b *bench) {
		b.startAdopter("ns", 1).adopt(10)
		b.change("- Pod ns/p1")
		b.change(onSecond(fixture.Pod("p2", otherMAC, "192.0.2.10/24")))
		b.change(secondNAD(onFirstSegment))
		b.erase(true)
		guest := b.startAdopter("ns", 1)
		b.wantAddressesOfPorts("after the VM's start", guest.mac, otherMAC+" 192.0.2.10")
		b.wantProblem("after the VM's start", podevent.AddressInUse)
	}, fixture.NAD, secondNAD(""))
}
