// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/adopted"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/sbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// openRange returns the ranges of a controller, of which the hosts 10 to 19 are open to adoption.
func openRange(settings string) string {
	return "[{network: net, range: 192.0.2.10-192.0.2.19, subnet: 192.0.2.0/24, gateway: 192.0.2.19, namespaces: [ns, peer], adopt: true, keepFor: 1h, " + settings + "}]"
}

func hostAddr(n int) netip.Addr { return netip.AddrFrom4([4]byte{192, 0, 2, byte(n)}) }

// adopter is a VM's pod, for which the test acts as the node daemon.
type adopter struct {
	b               *bench
	namespace, name string
	mac             string
}

// adopterPod returns the n-th pod of entryPod as that of VM vmN, at the beginning of its ADD.
func adopterPod(namespace string, n int) string {
	return asGuest(entryPod(namespace, n, `"ip_addresses":[]`), fmt.Sprint(n))
}

// startAdopter starts adopterPod, after replacements in its text, and ends its ADD without a lease.
func (b *bench) startAdopter(namespace string, n int, replacements ...string) adopter {
	b.t.Helper()
	b.change(edited(adopterPod(namespace, n), replacements...))
	g := adopter{b: b, namespace: namespace, name: fmt.Sprint("p", n)}
	g.mac = g.entry().MAC.String()
	g.edit(func(e *podnet.Entry) {
		e.DHCP.State = podnet.StateOpen
		e.DHCP.Source = netip.IPv4Unspecified()
	})
	return g
}

func (g adopter) entry() podnet.Entry {
	g.b.t.Helper()
	synctest.Wait()
	e, _, err := podnet.EntryIn(g.b.m.Pod(g.namespace, g.name).Annotations[podnet.Annotation], g.key().NADKey())
	if err != nil {
		g.b.t.Fatal(err)
	}
	return e
}

func (g adopter) key() rowgroup.Key {
	networks, err := podnet.ParseNetworks(g.b.m.Pod(g.namespace, g.name).Annotations[podnet.Annotation])
	if err != nil {
		g.b.t.Fatal(err)
	}
	return rowgroup.Port(networks.Keys()[0], g.namespace, g.name)
}

func (g adopter) edit(change func(*podnet.Entry)) {
	g.b.t.Helper()
	err := g.b.m.annotatePod(g.b.t.Context(), g.namespace, g.name, g.b.m.Pod(g.namespace, g.name).UID, podnet.Annotation, func(old string) (string, error) {
		return withEntry(podnet.Annotation, old, g.key(), change)
	})
	if err != nil {
		g.b.t.Fatal(err)
	}
	synctest.Wait()
}

// claim replaces the claims by one of a host's address, and abandons other hosts' addresses.
func (g adopter) claim(host int, abandoned ...int) {
	g.b.t.Helper()
	claims := podnet.Claims{Addrs: []netip.Addr{hostAddr(host)}}
	for _, n := range abandoned {
		claims.Abandoned = append(claims.Abandoned, hostAddr(n))
	}
	g.edit(func(e *podnet.Entry) { e.Claims = claims })
}

// adopt claims a host's address, checks that it is granted, and pins the port.
func (g adopter) adopt(host int, abandoned ...int) {
	g.b.t.Helper()
	g.claim(host, abandoned...)
	if e := g.entry(); !e.Adoption.Grants(hostAddr(host)) {
		g.b.t.Fatalf("%s isn't granted to %s: %+v", hostAddr(host), g.name, e.Adoption)
	}
	g.edit(func(e *podnet.Entry) { e.Claims, e.DHCP.State = podnet.Claims{}, podnet.StateBound })
}

func (g adopter) stop() { g.b.change("- Pod " + g.namespace + "/" + g.name) }

// wantAdopted checks that the entry and the port have the addresses of exactly these hosts.
func (g adopter) wantAdopted(hosts ...int) {
	g.b.t.Helper()
	var prefixes []netip.Prefix
	row := g.mac
	for _, n := range hosts {
		prefixes = append(prefixes, netip.PrefixFrom(hostAddr(n), 24))
		row += " " + hostAddr(n).String()
	}
	if got := g.entry().Adoption.Addrs(); !slices.Equal(got, prefixes) {
		g.b.t.Errorf("%s is granted %v, want %v", g.name, got, prefixes)
	}
	port := g.b.port("adopted", g.key().PortName())
	got := port.Addresses[0]
	if len(hosts) > 1 {
		if want := g.mac + " " + hostAddr(hosts[0]).String(); got != want {
			g.b.t.Errorf("OVN may answer ARP for %q, want only %q", got, want)
		}
		got = g.mac + " " + port.ExternalIDs["ovn-dhcp-ipam/own-addresses"]
	}
	if got != row {
		g.b.t.Errorf("the port of %s has %q, want %q", g.name, got, row)
	}
}

// wantRejected checks that the only claim is rejected with a message that has a text and names the address.
func (g adopter) wantRejected(text string) {
	g.b.t.Helper()
	e := g.entry()
	rejected := e.Adoption.Rejected
	if len(rejected) != 1 || !strings.Contains(rejected[0].Message, text) || !strings.Contains(rejected[0].Message, e.Claims.Addrs[0].String()) {
		g.b.t.Errorf("the rejections of %s are %+v, want one with %q", g.name, rejected, text)
	}
}

// wantRecords checks all records, each given as "HOST NAMESPACE/VM", followed by " stopped" if it has an expiry.
func (b *bench) wantRecords(want ...string) {
	b.t.Helper()
	synctest.Wait()
	var got []string
	for _, r := range b.m.records() {
		line := fmt.Sprintf("%d %s/%s", r.Addr.As4()[3], r.Namespace, r.VM)
		if !r.Expires.IsZero() {
			line += " stopped"
		}
		got = append(got, line)
	}
	if d := cmp.Diff(want, got); d != "" {
		b.t.Errorf("records (-want +got):\n%s", d)
	}
}

func (b *bench) deleteRecords() {
	b.t.Helper()
	for _, r := range b.m.records() {
		if err := b.m.DeleteAdoption(b.t.Context(), r.Lease()); err != nil {
			b.t.Fatal(err)
		}
	}
	synctest.Wait()
}

// onlyValue returns the value of a collector that has one counter or gauge.
func onlyValue(t *testing.T, c prometheus.Collector) float64 {
	t.Helper()
	registry := prometheus.NewRegistry()
	registry.MustRegister(c)
	families, err := registry.Gather()
	if err != nil || len(families) != 1 || len(families[0].GetMetric()) != 1 {
		t.Fatalf("the collector has %v, %v; want one metric", families, err)
	}
	metric := families[0].GetMetric()[0]
	return metric.GetCounter().GetValue() + metric.GetGauge().GetValue()
}

// inTwoZones runs a test with the controllers of z1, which has node n1, and of z2, which has n2.
func inTwoZones(t *testing.T, ranges string, test func(one, two *bench)) {
	configure := func(cfg *Config, m *memory) { cfg.AnnotatePod, cfg.StaticRanges = m.annotatePod, ranges }
	(&bench{zone: "z1", configure: configure}).run(t, func(one *bench) {
		two := &bench{t: one.t, m: one.m, db: &rowStore{}, zone: "z2", configure: configure}
		two.start()
		defer func() { two.stop() }()
		connectZones(one, two)
		test(one, two)
	}, fixture.NAD, zonedNode("n1", "z1", "True"), zonedNode("n2", "z2", "True"))
}

// connectZones shows all objects and their changes to the running controllers of both zones.
func connectZones(one, two *bench) {
	one.m.mu.Lock()
	defer one.m.mu.Unlock()
	first, second := one.pending, two.pending
	one.m.changed = func(kind, namespace, name string) {
		first.addObject(kind, namespace, name)
		second.addObject(kind, namespace, name)
	}
	for o := range one.m.objects {
		one.m.changed(o.Kind, o.Namespace, o.Name)
	}
}

func TestAdoptedAddressIsPinnedAndRemembered(t *testing.T) {
	withRanges(t, openRange(""), func(b *bench) {
		g := b.startAdopter("ns", 1)
		if offer := g.entry().Adoption; !offer.Open || len(offer.Ranges) != 1 {
			t.Fatalf("the offer is %+v", offer)
		}
		rules := b.rules()
		g.adopt(10)
		b.wantPort("once bound", mac1+" 192.0.2.10", mac1+" 192.0.2.10 0.0.0.0")
		if b.port("once bound", port1).Options["disable_arp_nd_rsp"] != "true" {
			t.Error("OVN answers ARP for the adopted address")
		}
		if d := cmp.Diff(rules, b.rules()); d != "" {
			t.Errorf("the adoption has changed ACLs or port groups:\n%s", d)
		}
		time.Sleep(24 * time.Hour)
		b.wantRecords("10 ns/vm1")
		granted := onlyValue(t, b.loop.metrics.claims.WithLabelValues("granted"))
		if writes, records := b.m.leaseWrites(), onlyValue(t, b.loop.state.AdoptionMetrics()); writes != 1 || granted != 1 || records != 1 {
			t.Errorf("%d writes, and the metrics count %v grants and %v records; want one of each", writes, granted, records)
		}
		if changes, erased := b.changesByLoss(true); changes != "" || !erased {
			t.Errorf("erased: %v; the loss of the database has changed:\n%s", erased, changes)
		}

		b.stop() // so that the next controller finds the address in the row of a deleted pod
		g.stop()
		b.start()
		b.wantRecords("10 ns/vm1 stopped")
		time.Sleep(59 * time.Minute)
		b.db.do(func() {
			b.db.made = func() {
				for _, p := range b.db.rows.Ports {
					if p.Name == port1 && p.Addresses[0] != mac1+" 192.0.2.10" {
						t.Errorf("at the next start, the port has %q for a moment", p.Addresses)
					}
				}
			}
		})
		g = b.startAdopter("ns", 1)
		g.wantAdopted(10)
		if former := g.entry().DHCP.Former; former.IsValid() {
			t.Errorf("the adopted address %s is taken for a previous lease", former)
		}
		time.Sleep(24 * time.Hour)
		b.wantRecords("10 ns/vm1")
		b.wantProblem("in the end", "")

		g.stop()
		time.Sleep(time.Hour - time.Second)
		b.wantRecords("10 ns/vm1 stopped")
		time.Sleep(2 * time.Second)
		b.wantRecords()
		b.startAdopter("peer", 2).adopt(10)
	}, fixture.NAD)
}

func TestAdoptionIsOptIn(t *testing.T) {
	withRanges(t, testRanges, func(b *bench) {
		g := b.startAdopter("ns", 1)
		g.claim(10)
		if adoption := g.entry().Adoption; adoption != nil {
			t.Errorf("the entry has %+v", adoption)
		}
		b.m.locked(func() {
			if len(b.m.watches) > 0 {
				t.Error("the store is watched")
			}
		})
	}, fixture.NAD)
}

func TestClaimIsRejected(t *testing.T) {
	for name, c := range map[string]struct {
		namespace string
		host      int
		prepare   func(b *bench)
		want      string
	}{
		"outside the range":         {"ns", 20, func(*bench) {}, "is in no range"},
		"namespace without a range": {"stranger", 10, func(*bench) {}, "is in no range"},
		"the range's gateway":       {"ns", 19, func(*bench) {}, "gateway"},
		"a lease's gateway": {"ns", 10, func(b *bench) {
			b.change(entryPod("ns", 2, `"ip_addresses":["192.0.2.100/24"],"gateway_ips":["192.0.2.10"]`))
		}, "gateway"},
		"a static address": {"ns", 10, func(b *bench) { b.change(entryPod("ns", 2, hasOwn)) }, "in use by pod ns/p2"},
		"a running VM's":   {"ns", 10, func(b *bench) { b.startAdopter("peer", 2).adopt(10) }, "running VM peer/vm2"},
		"a stopped VM's, with its MAC address": {"ns", 10, func(b *bench) {
			g := b.startAdopter("peer", 2, "00:00:02", "00:00:01")
			g.adopt(10)
			g.stop()
		}, "kubectl ovn-dhcp release 192.0.2.10 --network net"},
		"learn: off": {"ns", 10, func(b *bench) { b.change(edited(fixture.NAD, `"topology"`, `"learn":"off","topology"`)) }, "learn: off"},
	} {
		t.Run(name, func(t *testing.T) {
			withRanges(t, openRange(""), func(b *bench) {
				c.prepare(b)
				writes := b.m.leaseWrites()
				g := b.startAdopter(c.namespace, 1)
				g.claim(c.host)
				g.wantRejected(c.want)
				g.wantAdopted()
				if b.m.leaseWrites() != writes {
					t.Errorf("the records have changed to %+v", b.m.records())
				}
			}, fixture.NAD)
		})
	}
}

func TestRejectionStaysUntilTheClaimIsWithdrawn(t *testing.T) {
	withRanges(t, openRange(""), func(b *bench) {
		g := b.startAdopter("ns", 1)
		g.claim(10)
		b.change("- Pod ns/p2")
		time.Sleep(time.Hour)
		g.wantRejected("in use by pod ns/p2")
		g.edit(func(e *podnet.Entry) { e.Claims = podnet.Claims{} })
		g.adopt(10)
	}, fixture.NAD, entryPod("ns", 2, hasOwn))
}

func TestRecordOutranksOtherClaims(t *testing.T) {
	const forged = `"ip_addresses":[],"adoption":{"granted":[{"address":"192.0.2.10/24"}]}`
	for name, pod := range map[string]string{
		"static request": entryPod("peer", 1, asksOwn),
		"virtual IP":     entryPod("peer", 1, asksVirtual),
		"lease":          entryPod("peer", 1, hasLease),
		"forged static":  entryPod("peer", 1, hasOwn),
		"forged pod":     entryPod("peer", 1, forged),
		"forged VM":      asGuest(entryPod("peer", 1, forged), "1"),
	} {
		t.Run(name, func(t *testing.T) {
			withRanges(t, openRange(""), func(b *bench) {
				owner := b.startAdopter("ns", 2)
				owner.adopt(10)
				owner.stop()
				b.db.do(func() {
					b.db.made = func() {
						for _, p := range b.db.rows.Ports {
							if p.Name == "ns.net_peer_p1" && strings.Contains(p.Addresses[0]+p.PortSecurity[0], "192.0.2.10") {
								t.Errorf("the port has %q and %q", p.Addresses, p.PortSecurity)
							}
						}
					}
				})
				b.change(pod)
				b.port("of the other pod", "ns.net_peer_p1")
				if strings.Contains(pod, `"static"`) {
					b.wantAnswer("peer", "p1", "kept for the stopped VM ns/vm2")
				}
				b.stop()
				b.start()
				b.startAdopter("ns", 2).wantAdopted(10)
				b.wantRecords("10 ns/vm2")
			}, fixture.NAD)
		})
	}
}

func TestUnreadRecordStillReserves(t *testing.T) {
	for name, pod := range map[string]string{
		"lease":         entryPod("peer", 1, hasLease),
		"forged static": entryPod("peer", 1, hasOwn),
		"forged VM":     asGuest(entryPod("peer", 1, `"ip_addresses":[],"adoption":{"granted":[{"address":"192.0.2.10/24"}]}`), "1"),
	} {
		for _, early := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s, before the restart: %v", name, early), func(t *testing.T) {
				withRanges(t, openRange(""), func(b *bench) {
					owner := b.startAdopter("ns", 2)
					owner.adopt(10)
					owner.stop()
					if early {
						b.change(entryPod("peer", 1, `"ip_addresses":[]`))
					}
					b.stop()
					b.m.failWith(errors.New("forbidden"))
					if early {
						b.change(pod)
					}
					b.start()
					time.Sleep(time.Minute)
					b.change(pod)
					if p := b.port("of the other pod", "ns.net_peer_p1"); strings.Contains(p.Addresses[0]+p.PortSecurity[0], "192.0.2.10") {
						t.Errorf("the port has %q and %q", p.Addresses, p.PortSecurity)
					}
					b.wantProblem("while the store can't be read", "use address 192.0.2.10")
					if got := b.port("of the running pod", "ns.net_ns_p3").Addresses[0]; !strings.HasSuffix(got, " 192.0.2.11") {
						t.Errorf("a pod that had an address of the range now has %q", got)
					}
				}, fixture.NAD, entryPod("ns", 3, `"ip_addresses":["192.0.2.11/24"]`))
			})
		}
	}
}

func TestRecordOutsideOpenRangesReservesNothing(t *testing.T) {
	network := func(ranges string) string {
		return fmt.Sprintf("kind: ClusterUserDefinedNetwork\nmetadata: {name: c, annotations: {ovn-dhcp-ipam/static-ranges: %q}}", ranges)
	}
	withRanges(t, "", func(b *bench) {
		g := b.startAdopter("ns", 2)
		g.adopt(10)
		g.stop()
		b.change(network("a mistake") + "\n---\n" + entryPod("ns", 1, hasLease))
		b.wantProblem("while the ranges are invalid", "kept for the stopped VM")
		b.change(network("[]"))
		b.wantPort("once the address is back in the DHCP server's pool", mac1+" 192.0.2.10", mac1+" 192.0.2.10")
	}, edited(fixture.NAD, `"net"`, `"cluster_udn_c"`), network("[{range: 192.0.2.10, subnet: 192.0.2.0/24, namespaces: [ns], adopt: true}]"))
}

func TestAdoptedAddressFollowsGateway(t *testing.T) {
	network := func(ranges string) string {
		return fmt.Sprintf("kind: ClusterUserDefinedNetwork\nmetadata: {name: c, annotations: {ovn-dhcp-ipam/static-ranges: '[%s]'}}", ranges)
	}
	const without = "{range: 192.0.2.10, subnet: 192.0.2.0/24, namespaces: [ns], adopt: true}"
	with := edited(without, "adopt:", "gateway: 192.0.2.1, adopt:")
	withRanges(t, "", func(b *bench) {
		g := b.startAdopter("ns", 1)
		g.adopt(10)
		for _, step := range []struct {
			ranges string
			want   netip.Addr
		}{{with, hostAddr(1)}, {without, netip.Addr{}}, {without + "," + with, hostAddr(1)}, {"", hostAddr(1)}} {
			b.change(network(step.ranges))
			if got := g.entry().Adoption.Gateway(); got != step.want {
				b.t.Errorf("with the ranges [%s], the gateway is %s, want %s", step.ranges, got, step.want)
			}
		}
	}, edited(fixture.NAD, `"net"`, `"cluster_udn_c"`), network(without))
}

func TestRecordHasOnlyPossibleVMName(t *testing.T) {
	withRanges(t, openRange(""), func(b *bench) {
		text := `"\e[2J` + strings.Repeat("x", 1000) + `"`
		g := b.startAdopter("ns", 1, "  annotations:", "  annotations:\n    kubevirt.io/domain: "+text)
		g.adopt(10)
		g.stop()
		b.wantRecords("10 ns/p1 stopped")
		other := b.startAdopter("peer", 2)
		other.claim(10)
		other.wantRejected("kubectl ovn-dhcp release")
	}, fixture.NAD)
}

func TestWideRangeDoesNotExhaustNarrowOne(t *testing.T) {
	const ranges = `[{network: net, range: 192.0.2.10-192.0.2.49, subnet: 192.0.2.0/24, namespaces: [ns], adopt: true},
{network: net, range: 192.0.2.10-192.0.2.11, subnet: 192.0.2.0/24, namespaces: [peer], adopt: true}]`
	withRanges(t, ranges, func(b *bench) {
		b.startAdopter("ns", 1).adopt(10)
		g := b.startAdopter("ns", 2)
		g.claim(11)
		g.wantRejected("range 192.0.2.10-192.0.2.11, which is 1")
		g.adopt(12)
		b.startAdopter("peer", 3).adopt(11)
	}, fixture.NAD)
}

func TestHolderMayRequestItsAddress(t *testing.T) {
	withRanges(t, openRange(""), func(b *bench) {
		g := b.startAdopter("ns", 1)
		g.adopt(10)
		g.stop()
		b.change(asGuest(entryPod("ns", 1, asksOwn), "1"))
		b.wantAnswer("ns", "p1", "granted")
		if granted := g.entry().Adoption.Granted; len(granted) > 0 {
			t.Errorf("the static address is also adopted: %v", granted)
		}
	}, fixture.NAD)
}

func TestLimitsOfAdoption(t *testing.T) {
	withRanges(t, openRange("addressesPerNIC: 2"), func(b *bench) {
		g := b.startAdopter("ns", 1)
		g.edit(func(e *podnet.Entry) { e.Claims.Addrs = []netip.Addr{hostAddr(10), hostAddr(11), hostAddr(12)} })
		g.wantAdopted(10, 11)
		g.claim(12)
		g.wantRejected("addressesPerNIC")

		// Each namespace has four of the nine addresses. Stopped VMs count, and so do records that are being created.
		g.stop()
		release := b.m.holdCreations()
		for n := 2; n <= 4; n++ {
			g = b.startAdopter("ns", n)
			g.claim(10 + n)
		}
		release()
		g.wantRejected("addressesPerNamespace")
		b.startAdopter("peer", 5).adopt(14)
		b.wantRecords("10 ns/vm1 stopped", "11 ns/vm1 stopped", "12 ns/vm2", "13 ns/vm3", "14 peer/vm5")
	}, fixture.NAD)
}

func TestRenumberedGuest(t *testing.T) {
	withRanges(t, openRange("addressesPerNamespace: 1"), func(b *bench) {
		g := b.startAdopter("ns", 1)
		g.adopt(10)
		g.claim(77, 10)
		g.wantRejected("is in no range")
		g.wantAdopted(10)
		for n := 11; n <= 16; n++ {
			g.adopt(n, n-1)
			g.wantAdopted(n)
			b.wantRecords(fmt.Sprint(n, " ns/vm1"))
		}
		g.claim(17, 16)
		g.wantRejected("has given up 6 within")
		g.wantAdopted(16)
		g.edit(func(e *podnet.Entry) { e.Claims = podnet.Claims{} })
		time.Sleep(time.Minute)
		g.adopt(17, 16)
		g.edit(func(e *podnet.Entry) { e.Claims.Abandoned = []netip.Addr{hostAddr(17)} })
		g.wantAdopted()
		b.wantRecords()
	}, fixture.NAD)
}

func TestZonesAdoptAtOnce(t *testing.T) {
	for name, c := range map[string]struct {
		namespace string
		host      int
		want      string
	}{
		"one address":           {"peer", 10, "is adopted by the running VM"},
		"the last of the share": {"ns", 11, "addressesPerNamespace"},
	} {
		t.Run(name, func(t *testing.T) {
			inTwoZones(t, openRange("addressesPerNamespace: 1"), func(one, two *bench) {
				first, second := one.startAdopter("ns", 1), two.startAdopter(c.namespace, 2, "nodeName: n1", "nodeName: n2")
				release := one.m.holdCreations()
				first.claim(10)
				second.claim(c.host)
				release()
				synctest.Wait()
				records := one.m.records()
				if len(records) != 1 {
					t.Fatalf("the records are %+v, want one", records)
				}
				winner, loser := first, second
				if records[0].MAC == second.mac {
					winner, loser = second, first
				}
				winner.wantAdopted(int(records[0].Addr.As4()[3]))
				loser.wantAdopted()
				want := c.want
				// The loser's zone may see the winner's pod before its record.
				const byPod = "is in use by pod"
				if rejected := loser.entry().Adoption.Rejected; c.host == 10 && len(rejected) == 1 && strings.Contains(rejected[0].Message, byPod) {
					want = byPod
				}
				loser.wantRejected(want)
				one.wantProblem("after the race", "")
			})
		})
	}
}

func TestAnotherZoneExpiresARecord(t *testing.T) {
	inTwoZones(t, openRange(""), func(one, two *bench) {
		g := one.startAdopter("ns", 1)
		g.adopt(10)
		one.stop()
		g.stop()
		two.wantRecords("10 ns/vm1")
		time.Sleep(5 * time.Minute)
		two.wantRecords("10 ns/vm1 stopped")
		time.Sleep(time.Hour)
		two.wantRecords()
	})
}

func TestAdoptedAddressMigrates(t *testing.T) {
	for name, c := range map[string]struct {
		namespace string
		keeps     bool
	}{
		"within the namespace":           {"ns", true},
		"to another namespace":           {"peer", true},
		"to a namespace without a range": {"stranger", false},
	} {
		t.Run(name, func(t *testing.T) {
			inTwoZones(t, openRange(""), func(one, two *bench) {
				source := one.startAdopter("ns", 1)
				source.adopt(10)
				target := two.startAdopter(c.namespace, 2, "nodeName: n1", "nodeName: n2", `address":"`+mac2+`"`, `address":"`+mac1+`","nic":{"origin":"ns/vm1"}`,
					"name: vm2", "name: vm1, kubevirt.io/migrationJobUID: job")
				if target.entry().Adoption.Grants(hostAddr(10)) != c.keeps {
					t.Fatalf("the target has %+v", target.entry().Adoption)
				}
				source.adopt(11, 10)
				target.edit(func(e *podnet.Entry) { e.Migration = &podnet.Migration{Arrived: true} })
				source.stop()
				if !c.keeps {
					target.wantAdopted()
					two.wantRecords("11 ns/vm1 stopped")
					return
				}
				target.wantAdopted(11)
				two.wantRecords("11 " + c.namespace + "/vm1")
				if zone := two.m.records()[0].Zone; zone != "z2" {
					t.Errorf("the record names zone %q", zone)
				}
			})
		})
	}
}

func TestAdoptedAddressMigratesAfterItsRangeHasChanged(t *testing.T) {
	testenv.Declare(t, testenv.SlowWithRace)
	network := func(ranges string) string {
		return fmt.Sprintf("kind: ClusterUserDefinedNetwork\nmetadata: {name: c, annotations: {ovn-dhcp-ipam/static-ranges: %q}}", ranges)
	}
	const open = "[{range: 192.0.2.10-192.0.2.19, subnet: 192.0.2.0/24, namespaces: [ns], adopt: true}]"
	for name, ranges := range map[string]string{
		"closed":               edited(open, "adopt: true", "adopt: false"),
		"narrowed":             edited(open, "2.10-", "2.15-"),
		"of another namespace": edited(open, "[ns]", "[peer]"),
		"removed":              "[]",
		"invalid":              "a mistake",
	} {
		for _, restarts := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, restart %t", name, restarts), func(t *testing.T) {
				withRanges(t, "", func(b *bench) {
					source := b.startAdopter("ns", 1)
					source.adopt(10)
					b.change(network(ranges))
					if restarts { // the target appears while the records can't be read
						b.stop()
						b.m.failWith(errors.New("forbidden"))
						b.start()
					}
					b.change(edited(adopterPod("ns", 2), `address":"`+mac2+`"`, `address":"`+mac1+`"`, "name: vm2", "name: vm1, kubevirt.io/migrationJobUID: job"))
					target := adopter{b: b, namespace: "ns", name: "p2", mac: mac1}
					if !target.entry().Adoption.Grants(hostAddr(10)) {
						b.wantRows("while the target lacks the address", "cluster_udn_c_ovn_localnet_port", "cluster_udn_c_ovn_localnet_switch", port1)
					}
					b.m.failWith(nil)
					time.Sleep(maxRetry)
					target.edit(func(e *podnet.Entry) {
						e.DHCP.State = podnet.StateBound
						e.Migration = &podnet.Migration{Arrived: true}
					})
					source.stop()
					target.wantAdopted(10)
				}, edited(fixture.NAD, `"net"`, `"cluster_udn_c"`), network(open))
			})
		}
	}
}

func TestGuestArrivesInAnotherNamespaceWithoutController(t *testing.T) {
	withRanges(t, openRange(""), func(b *bench) {
		source := b.startAdopter("ns", 1)
		source.adopt(10)
		target := b.startAdopter("peer", 2, `address":"`+mac2+`"`, `address":"`+mac1+`","nic":{"origin":"ns/vm1"}`, "name: vm2", "name: vm1, kubevirt.io/migrationJobUID: job")
		b.stop()
		target.edit(func(e *podnet.Entry) { e.Migration = &podnet.Migration{Arrived: true} })
		source.stop()
		b.start()
		target.wantAdopted(10)
		b.wantRecords("10 peer/vm1")
	}, fixture.NAD)
}

func TestLostRecordOfRunningVMReturns(t *testing.T) {
	withRanges(t, openRange(""), func(b *bench) {
		g := b.startAdopter("ns", 1)
		g.adopt(10)
		b.deleteRecords()
		b.wantRecords("10 ns/vm1")
		g.stop()
		b.deleteRecords()
		b.startAdopter("ns", 1).wantAdopted()
	}, fixture.NAD)
}

func TestRangeIsOpenedAndClosed(t *testing.T) {
	network := func(adopt string) string {
		ranges := "[{range: 192.0.2.10-192.0.2.19, subnet: 192.0.2.0/24, namespaces: [ns], adopt: " + adopt + "}]"
		return fmt.Sprintf("kind: ClusterUserDefinedNetwork\nmetadata: {name: c, annotations: {ovn-dhcp-ipam/static-ranges: %q}}", ranges)
	}
	withRanges(t, "", func(b *bench) {
		g := b.startAdopter("ns", 1)
		b.change(network("true"))
		g.adopt(10)
		b.change(network("perhaps"))
		other := b.startAdopter("ns", 2)
		other.claim(11)
		other.wantRejected("corrects the ranges")
		other.stop()
		b.change(network("false"))
		b.stop()
		b.start()
		g.wantAdopted(10)
		b.wantProblem("with a closed range", podevent.StaticRangeMismatch)
		g.stop()
		g = b.startAdopter("ns", 1)
		if adoption := g.entry().Adoption; adoption != nil {
			t.Errorf("at the next start, the entry has %+v", adoption)
		}
		b.change(network("true"))
		g.wantAdopted(10)
	}, edited(fixture.NAD, `"net"`, `"cluster_udn_c"`), network("false"))
}

func TestStoreOfAdoptionsFails(t *testing.T) {
	withRanges(t, openRange(""), func(b *bench) {
		running, claiming := b.startAdopter("ns", 1), b.startAdopter("ns", 2)
		running.adopt(10)
		b.m.failWith(errors.New("forbidden"))
		claiming.claim(11)
		b.wantProblem("after a failed write", "can't create the record of 192.0.2.11: forbidden")

		b.stop()
		b.db.clear()
		b.change(adopterPod("ns", 3) + "\n---\n" + entryPod("ns", 4, `"ip_addresses":[]`) + "\n---\n" + entryPod("ns", 5, edited(asksOwn, ".10", ".15")))
		b.start()
		time.Sleep(time.Minute)
		b.wantNetworkAnd("while the store can't be read", port1, "ns.net_ns_p2", "ns.net_ns_p4", "ns.net_ns_p5")
		running.wantAdopted(10)
		for _, pod := range []string{"p2", "p3", "p5"} {
			b.wantProblem("while the store can't be read", object.Pod("ns/"+pod).String()+": "+podevent.AdoptionNotRecorded)
		}

		b.m.failWith(nil)
		time.Sleep(maxRetry)
		claiming.wantAdopted(11)
		b.port("once the store works", "ns.net_ns_p3")
		b.wantAnswer("ns", "p5", "granted")
		b.wantProblem("once the store works", "")
	}, fixture.NAD)
}

func TestInvalidRecordIsReported(t *testing.T) {
	withRanges(t, openRange(""), func(b *bench) {
		if err := b.m.CreateAdoption(t.Context(), adopted.Record{Holder: adopted.Holder{Network: "net"}, Addr: hostAddr(10)}.Lease()); err != nil {
			t.Fatal(err)
		}
		g := b.startAdopter("ns", 1)
		g.claim(10)
		time.Sleep(time.Minute)
		b.wantProblem("with a Lease that is no record", "already exists")
		g.wantAdopted()
	}, fixture.NAD)
}

func TestReleasedLeaseOfAdoptingGuestIsForgotten(t *testing.T) {
	withRanges(t, openRange(""), func(b *bench) {
		g := b.startAdopter("ns", 1)
		g.edit(func(e *podnet.Entry) {
			e.SetLeased(netip.PrefixFrom(hostAddr(100), 24))
			e.DHCP.Expires = time.Now().Add(time.Hour)
		})
		g.adopt(10)
		b.wantPort("with the lease", mac1+" 192.0.2.100", mac1+" 192.0.2.100 192.0.2.10 0.0.0.0")
		g.edit(func(e *podnet.Entry) { e.Addrs, e.DHCP.Expires = nil, time.Time{} })
		g.stop()
		if dhcp := b.startAdopter("ns", 1).entry().DHCP; dhcp.Former.IsValid() || dhcp.Stored != nil {
			t.Errorf("at the next start, the entry has %+v", dhcp)
		}
	}, fixture.NAD)
}

func TestUnseenGuestIsLearned(t *testing.T) {
	sb := &southboundFake{}
	configure := func(cfg *Config, m *memory) { cfg.AnnotatePod, cfg.StaticRanges = m.annotatePod, openRange("") }
	(&bench{configure: configure, prepare: sb.use}).run(t, func(b *bench) {
		wantUnseen := func(want ...string) {
			t.Helper()
			var got []string
			for _, set := range b.db.All().AddressSets {
				if set.Name == (policy.Network{Name: "net"}).UnseenGuests().Name {
					got = slices.Collect(set.Addresses.All())
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("the unseen guests are %q, want %q", got, want)
			}
		}
		g := b.startAdopter("ns", 1)
		b.wantNetworkAnd("while the node sees the guest", port1)
		g.edit(func(e *podnet.Entry) { e.Claims.Unseen = true })
		b.port("with an unseen guest", podnet.LearnerSwitchPortName("net"))
		wantUnseen(mac1)
		for _, host := range []int{10, 77} {
			sb.hear(podnet.LearnerPortName("net"), sbdb.MACBinding{MAC: mac1, IP: hostAddr(host), Time: time.Now()})
		}
		if learned := g.entry().Adoption.Learned; !slices.Equal(learned, []netip.Addr{hostAddr(10), hostAddr(77)}) {
			t.Errorf("the learned addresses are %v; the node needs even one outside the range, to report it", learned)
		}
		g.wantAdopted()
		time.Sleep(time.Minute)
		if learned := g.entry().Adoption.Learned; len(learned) > 0 {
			t.Errorf("a minute later, the learned addresses are %v", learned)
		}
		rules := b.rules()
		g.edit(func(e *podnet.Entry) { e.Claims.Addrs = []netip.Addr{hostAddr(10)} })
		g.wantAdopted(10)
		wantUnseen()
		if d := cmp.Diff(rules, b.rules()); d != "" {
			t.Errorf("the adoption has changed ACLs or port groups:\n%s", d)
		}
		g.stop()
		b.wantNetworkAnd("without the guest")
	}, fixture.NAD)
}
