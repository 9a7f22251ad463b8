// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// startMember starts a VM whose pod is created now, and lets it adopt these hosts' addresses.
func (b *bench) startMember(namespace string, n int, hosts ...int) adopter {
	b.t.Helper()
	node := "n1"
	if b.zone == "z2" {
		node = "n2"
	}
	g := b.startAdopter(namespace, n, fmt.Sprintf("2026-01-01T00:00:%02dZ", n), time.Now().UTC().Format(time.RFC3339), "nodeName: n1", "nodeName: "+node)
	for _, host := range hosts {
		g.adopt(host)
	}
	return g
}

// accept claims a host's address, and says that its holder is silent, whether or not the controller has asked for that.
func (g adopter) accept(host, term int) {
	g.b.t.Helper()
	g.edit(func(e *podnet.Entry) {
		e.Claims.Addrs = append(e.Claims.Addrs, hostAddr(host))
		e.Claims.Takeovers = append(e.Claims.Takeovers, podnet.Takeover{Addr: hostAddr(host), Term: term})
	})
}

// takeOver claims a host's address, and accepts the controller's offer.
func (g adopter) takeOver(host int) {
	g.b.t.Helper()
	g.claim(host)
	rejected := g.entry().Adoption.Rejected
	if len(rejected) != 1 || rejected[0].Takeover.Addr != hostAddr(host) {
		g.b.t.Fatalf("%s has the rejections %+v, want an offer", g.name, rejected)
	}
	g.edit(func(e *podnet.Entry) { e.Claims.Takeovers = []podnet.Takeover{rejected[0].Takeover} })
	g.edit(func(e *podnet.Entry) { e.Claims = podnet.Claims{} })
}

func TestAdoptedAddressFailsOver(t *testing.T) {
	inTwoZones(t, openRange("addressesPerNIC: 2, addressesPerNamespace: 3"), func(one, two *bench) {
		first, second := one.startMember("ns", 1, 11, 10), two.startMember("ns", 2, 12)
		for range 10 {
			second.takeOver(10)
			first.wantAdopted(11)
			second.wantAdopted(12, 10)
			first.takeOver(10)
			first.wantAdopted(11, 10)
			second.wantAdopted(12)
		}
		one.wantProblem("after the failovers", "")
		second.accept(10, 19) // that was an earlier holder's silence
		second.wantAdopted(12)

		one.stop()
		second.takeOver(10)
		second.wantAdopted(12, 10)
		one.start()
		connectZones(one, two)
		first.wantAdopted(11)
		one.wantRecords("10 ns/vm2", "11 ns/vm1", "12 ns/vm2")
	})
}

func TestRateOfTakeoversIsLimited(t *testing.T) {
	inTwoZones(t, openRange("addressesPerNIC: 2"), func(one, two *bench) {
		holder, other := one.startMember("ns", 1, 11, 10), two.startMember("ns", 2, 12)
		move := func() {
			other.takeOver(10)
			holder, other = other, holder
		}
		for range 2 {
			for range 30 {
				move()
			}
			for range 3 {
				other.claim(10)
				time.Sleep(9 * time.Second)
				if got := other.entry().Adoption; len(got.Rejected) > 0 || got.Grants(hostAddr(10)) {
					one.t.Fatalf("a claim over the limit has the answer %+v", got)
				}
				time.Sleep(time.Second)
				move()
			}
			time.Sleep(10 * time.Minute)
		}
	})
}

func TestWhichAdoptedAddressesMove(t *testing.T) {
	const own, shared = 11, 10
	restart := func(holder adopter) {
		holder.stop()
		time.Sleep(time.Minute)
		holder.b.startMember("ns", 1).wantAdopted(own, shared)
	}
	for name, c := range map[string]struct {
		namespace string
		prepare   func(holder adopter)
		moving    []int
	}{
		"running":                       {"ns", func(adopter) {}, []int{own, shared}},
		"stopped":                       {"ns", adopter.stop, []int{shared}},
		"starting":                      {"ns", restart, []int{shared}},
		"running, of another namespace": {"peer", func(adopter) {}, nil},
		"stopped, of another namespace": {"peer", adopter.stop, nil},
		"being stopped": {"ns", func(holder adopter) {
			pod := holder.b.m.Pod("ns", holder.name).DeepCopy()
			pod.Kind = "Pod"
			pod.DeletionTimestamp = &pod.CreationTimestamp
			text, err := json.Marshal(pod)
			if err != nil {
				holder.b.t.Fatal(err)
			}
			holder.b.change(string(text))
		}, []int{shared}},
		"just migrated": {"ns", func(holder adopter) {
			time.Sleep(time.Minute)
			target := holder.b.startAdopter("ns", 2, "2026-01-01T00:00:02Z", time.Now().UTC().Format(time.RFC3339),
				`address":"`+mac2+`"`, `address":"`+mac1+`"`, "name: vm2", "name: vm1, kubevirt.io/migrationJobUID: job")
			target.edit(func(e *podnet.Entry) { e.Migration = &podnet.Migration{Arrived: true} })
			holder.stop()
			target.wantAdopted(own, shared)
		}, []int{own, shared}},
		"stopped, with a lease": {"ns", func(holder adopter) {
			holder.edit(func(e *podnet.Entry) { e.Addrs = []netip.Prefix{netip.PrefixFrom(hostAddr(100), 24)} })
			holder.stop()
		}, []int{own, shared}},
	} {
		t.Run(name, func(t *testing.T) {
			withRanges(t, openRange("addressesPerNIC: 2"), func(b *bench) {
				c.prepare(b.startMember("ns", 1, own, shared))
				g := b.startMember(c.namespace, 3)
				g.accept(own, 1)
				g.accept(shared, 1)
				g.wantAdopted(c.moving...)
			}, fixture.NAD)
		})
	}
}

func TestTakeoverKeepsLimitOfNIC(t *testing.T) {
	withRanges(t, openRange(""), func(b *bench) {
		holder, g := b.startMember("ns", 1, 10), b.startMember("ns", 2, 11)
		g.accept(10, 1)
		g.wantRejected("addressesPerNIC")
		holder.wantAdopted(10)
	}, fixture.NAD)
}

// sharedStation returns stationA in a term, with a client identifier of its own if it has the address of a host.
func sharedStation(term int, host byte) podnet.Station {
	s := station(stationA, podnet.StateOpen, host)
	s.Term = term
	if host != 0 {
		s.State = podnet.StateBound
		s.ClientID = "766970"
	}
	return s
}

// sharedElement returns the port security of the bound sharedStation in pod pN, whose own address it may use too.
func sharedElement(pod string) string { return stationA + " 192.0.2.50 0.0.0.0 192.0.2." + pod[1:] }

// takeOverStation lists sharedStation for a pod, expects the offer of a term, and accepts it.
func (b *bench) takeOverStation(pod string, term int) {
	b.t.Helper()
	listStations(b.t, b.m, pod, sharedStation(0, 0))
	b.wantStations("before the holder is silent", pod)
	if got := admissionOf(b.t, b.m, pod); got.Takeover(stationA) != (podnet.Takeover{Addr: hostAddr(50), Term: term}) {
		b.t.Fatalf("%s has the admission %+v, want an offer of term %d", pod, got, term)
	}
	listStations(b.t, b.m, pod, sharedStation(term, 0))
	b.wantStations("once the holder is silent", pod, stationA+" 0.0.0.0/0")
	listStations(b.t, b.m, pod, sharedStation(term, 50))
	b.wantStations("with the lease", pod, sharedElement(pod))
}

// TestStationFailsOver also has an older pod of another namespace, which waits for the station's MAC address.
func TestStationFailsOver(t *testing.T) {
	withRanges(t, stationGrants, func(b *bench) {
		from, to := "p2", "p3"
		listStations(b.t, b.m, from, sharedStation(0, 50))
		b.change(edited(entryPod("peer", 1, `"ip_addresses":[]`), mac1, stationA))
		for term := 1; term <= 4; term++ {
			b.takeOverStation(to, term)
			b.erase(true)
			b.wantStations("after the failover", from)
			b.wantStations("after the failover", to, sharedElement(to))
			listStations(b.t, b.m, from)
			from, to = to, from
		}
	}, fixture.NAD, hypervisorPod(2), hypervisorPod(3))
}

func TestStationLeavesLostZone(t *testing.T) {
	inTwoZones(t, stationGrants, func(one, two *bench) {
		one.change(hypervisorPod(1))
		two.change(edited(hypervisorPod(2), "nodeName: n1", "nodeName: n2"))
		listStations(one.t, one.m, "p1", sharedStation(0, 50))
		one.stop()
		two.takeOverStation("p2", 1)
		one.start()
		connectZones(one, two)
		one.wantStations("after the zone's return", "p1")
		listStations(one.t, one.m, "p1")
		one.takeOverStation("p1", 2)
		two.wantStations("after the fail-back", "p2")
	})
}

func TestStationStaysInItsNamespace(t *testing.T) {
	withRanges(t, edited(stationGrants, "[ns]", "[ns, peer]"), func(b *bench) {
		listStations(b.t, b.m, "p2", sharedStation(0, 50))
		holder, stranger := adopter{b: b, namespace: "ns", name: "p2"}, b.startAdopter("peer", 1)
		grant := holder.entry().Static
		stranger.edit(func(e *podnet.Entry) {
			e.Static = grant
			e.Stations = []podnet.Station{sharedStation(1, 0)}
		})
		b.wantStations("beside the other namespace", "p2", sharedElement("p2"))
		isFinal := func(r podnet.RejectedStation) bool { return r.Takeover.IsZero() }
		if got := stranger.entry().Admission; !slices.ContainsFunc(got.Rejected, isFinal) {
			b.t.Errorf("the other namespace has the admission %+v", got)
		}
	}, fixture.NAD, hypervisorPod(2))
}
