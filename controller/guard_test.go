// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// guard makes the rows of fixture.NAD's network.
var guard = policy.Network{Name: "net", IDPrefix: "k8s.ovn.org/"}

// guards reports whether a MAC address is guarded as that of an open port, once everything has settled.
func (b *bench) guards(mac string) bool {
	synctest.Wait()
	return slices.ContainsFunc(b.db.All().AddressSets, func(s nbdb.AddressSet) bool {
		return s.Name == guard.OpenGuests().Name && s.Addresses.Has(mac)
	})
}

// slots returns the addresses that each MAC address has in its slot.
func (b *bench) slots() map[string]string {
	synctest.Wait()
	members := map[string]string{}
	for _, s := range b.db.All().AddressSets {
		members[s.Name] = strings.Join(slices.Sorted(s.Addresses.All()), " ")
	}
	slots := map[string]string{}
	sets := guard.GuestSlots("", make([]policy.Slot, 64)).AddressSets
	for pair := range slices.Chunk(sets, 2) {
		if macs, addresses := members[pair[0].Name], members[pair[1].Name]; macs+addresses != "" {
			slots[macs] = addresses
		}
	}
	return slots
}

// misguardedPort returns a derived port that is a guest's and open but not guarded, or pinned but guarded; "" for none.
//
// The guard knows ports by their MAC address, which two former pods of one machine can both have. It then has to hold if
// either is open.
func (b *bench) misguardedPort(derived map[string]nbdb.Rows) string {
	type member struct{ set, mac string }
	ports := map[member]string{}
	open := map[member]bool{}
	for _, rows := range derived {
		for _, p := range rows.Ports {
			if p.ExternalIDs["pod"] == "" || p.Enabled != nil {
				continue
			}
			for _, element := range p.PortSecurity {
				security := strings.Fields(element)
				m := member{policy.Network{Name: p.ExternalIDs[nbdb.NetworkKey]}.OpenGuests().Name, security[0]}
				ports[m] = p.Name
				open[m] = open[m] || security[1] == "0.0.0.0/0" && isGuestPort(p)
			}
		}
	}
	sets := b.db.All().AddressSets
	for m, port := range ports {
		guarded := slices.ContainsFunc(sets, func(s nbdb.AddressSet) bool { return s.Name == m.set && s.Addresses.Has(m.mac) })
		if guarded != open[m] {
			return port
		}
	}
	return ""
}

// rules returns the rows whose change costs ovn-northd a full recompute.
func (b *bench) rules() string {
	synctest.Wait()
	all := b.db.All()
	return nbdb.Rows{ACLs: all.ACLs, PortGroups: all.PortGroups}.String()
}

// TestGuestStartChangesNoRule checks that only address sets follow a port that opens and closes.
func TestGuestStartChangesNoRule(t *testing.T) {
	for _, nad := range []string{fixture.NAD, fixture.LearningNAD} {
		startBench(t, func(b *bench) {
			before := b.rules()
			for _, step := range []struct{ address, state string }{
				{"", ""}, {"192.0.2.1/24", podnet.StateOpen}, {"192.0.2.1/24", podnet.StateBound}, {"192.0.2.1/24", podnet.StateLost},
			} {
				b.change(fixture.VM("p1", mac1, step.address, step.state))
				if d := cmp.Diff(before, b.rules()); d != "" {
					t.Errorf("%+v: rules (-before +now):\n%s", step, d)
				}
				if got := b.guards(mac1); got != (step.state != podnet.StateBound) {
					t.Errorf("%+v: guarded: %v", step, got)
				}
			}
		}, nad, fixture.VM("p2", mac2, "192.0.2.2/24", podnet.StateBound))
	}
}

const policyIsolatingGuests = `{apiVersion: k8s.cni.cncf.io/v1beta1, kind: MultiNetworkPolicy, spec: {podSelector: {}},
metadata: {namespace: ns, name: deny, annotations: {k8s.v1.cni.cncf.io/policy-for: net}}}`

// TestReplyGuardFollowsOpenPort checks that under a policy too, only address sets follow a port that opens and closes.
func TestReplyGuardFollowsOpenPort(t *testing.T) {
	startBench(t, func(b *bench) {
		b.change(policyIsolatingGuests)
		before := b.rules()
		for _, step := range []struct{ address, state, untracked string }{
			{"192.0.2.1/24", podnet.StateOpen, "192.0.2.0/32"},
			{"192.0.2.2/24", podnet.StateOpen, "192.0.2.3/32"},
			{"", podnet.StateLost, "0.0.0.0/0"},
		} {
			b.change(fixture.VM("p1", mac1, step.address, step.state))
			if d := cmp.Diff(before, b.rules()); d != "" {
				t.Errorf("%+v: rules (-before +now):\n%s", step, d)
			}
			if sets := (nbdb.Rows{AddressSets: b.db.All().AddressSets}).String(); !strings.Contains(sets, step.untracked) {
				t.Errorf("%+v: no address set has that prefix:\n%s", step, sets)
			}
		}
	}, fixture.NAD, fixture.VM("p1", mac1, "192.0.2.1/24", podnet.StateBound))
}

// TestReplySlotsOutlastStart starts guests while four others, which never get an address, fill the smallest pool.
func TestReplySlotsOutlastStart(t *testing.T) {
	startBench(t, func(b *bench) {
		b.change(policyIsolatingGuests)
		smallest := b.rules()
		set := func(n int, address, state string) {
			b.change(fixture.VM(fmt.Sprint("vm", n), fmt.Sprintf("0a:00:00:00:01:%02x", n), address, state))
		}
		for n := range 5 {
			set(n, "", podnet.StateOpen)
		}
		grown := b.rules()
		set(4, "192.0.2.104/24", podnet.StateBound)
		b.stop()
		b.start()
		if d := cmp.Diff(grown, b.rules()); d != "" {
			t.Errorf("rules after one confirmation (-before +now):\n%s", d)
		}
		for n := range 4 {
			set(n, fmt.Sprintf("192.0.2.%d/24", 100+n), podnet.StateBound)
		}
		if got, want := strings.Count(b.rules(), "allow-stateless"), strings.Count(smallest, "allow-stateless"); got != want {
			t.Errorf("without open ports there are %d stateless ACLs, want %d", got, want)
		}
	}, fixture.NAD, fixture.VM("p1", mac1, "192.0.2.1/24", podnet.StateBound))
}

// TestSlots checks that each of many open ports has a slot with its own address alone, and that the stock shrinks again.
func TestSlots(t *testing.T) {
	testenv.Declare(t, testenv.SlowWithRace)
	startBench(t, func(b *bench) {
		few, want := b.rules(), map[string]string{}
		set := func(n int, state string) {
			mac, address := fmt.Sprintf("0a:00:00:00:01:%02x", n), fmt.Sprint("192.0.2.", 100+n)
			b.change(fixture.VM(fmt.Sprint("vm", n), mac, address+"/24", state))
			if want[mac] = address; state == podnet.StateBound {
				delete(want, mac)
			}
			if d := cmp.Diff(want, b.slots()); d != "" {
				t.Errorf("guest %d is %s: slots (-want +got):\n%s", n, state, d)
			}
			before := b.db.transactions
			b.stop()
			b.start()
			b.wantTransactions(before)
		}
		for _, state := range []string{podnet.StateOpen, podnet.StateBound} {
			for n := 9; n > 0; n-- { // not in the order of a new controller
				set(n, state)
			}
		}
		if d := cmp.Diff(few, b.rules()); d != "" {
			t.Errorf("rules (-before +afterwards):\n%s", d)
		}
	}, fixture.NAD, fixture.VM("p2", mac2, "192.0.2.2/24", podnet.StateBound))
}

// TestRefusedMACIsNotGuarded checks that a guest can't cut another pod off by asking for its MAC address.
func TestRefusedMACIsNotGuarded(t *testing.T) {
	startBench(t, func(b *bench) {
		b.change(fixture.VM("p2", mac1, "192.0.2.2/24", podnet.StateOpen))
		b.wantProblem("two have the MAC address", podevent.MACAddressInUse)
		if b.guards(mac1) || len(b.slots()) > 0 {
			t.Errorf("the pinned port is guarded: %v, slots: %v", b.guards(mac1), b.slots())
		}
	}, fixture.NAD, fixture.Pod("p1", mac1, "192.0.2.1/24"))
}

// TestFormerMACStaysGuarded checks the guard of an open port whose new MAC address the database refuses.
func TestFormerMACStaysGuarded(t *testing.T) {
	startBench(t, func(b *bench) {
		b.db.refuseGroup(rowgroup.KindPort)
		b.change(fixture.VM("p1", mac2, "192.0.2.1/24", podnet.StateOpen))
		if !b.guards(mac1) {
			t.Error("the open port is not guarded")
		}
		b.db.refuseNoGroup()
		time.Sleep(2 * maxRetry)
		if b.guards(mac1) || !b.guards(mac2) {
			t.Errorf("afterwards: former guarded: %v, present guarded: %v", b.guards(mac1), b.guards(mac2))
		}
	}, fixture.NAD, fixture.VM("p1", mac1, "192.0.2.1/24", podnet.StateOpen))
}

// guardOfFormat2 returns the rows with which b0298c7 guards a network's open ports, and the ACL that lets one of them send from addr.
func guardOfFormat2(switchName, port, addr string) (network nbdb.Rows, own []nbdb.ACL) {
	const controller = "net-network-controller"
	ids := func(name string) map[string]string {
		return map[string]string{
			"k8s.ovn.org/owner-controller": controller, "k8s.ovn.org/owner-type": "Cluster", "k8s.ovn.org/network": "net",
			"k8s.ovn.org/name": name, nbdb.IDKey: controller + ":Cluster:" + name,
		}
	}
	acl := func(on, name, kind string, priority int, match, action string) nbdb.ACL {
		externalIDs := ids(name)
		externalIDs["direction"] = "Egress"
		externalIDs["type"] = kind
		externalIDs[nbdb.IDKey] += ":Egress:" + kind
		return nbdb.ACL{On: on, Direction: "from-lport", Priority: priority, Match: match, Action: action, ExternalIDs: externalIDs}
	}
	group := nbdb.PortGroup{Name: nbdb.HashedName(ids("openPorts")[nbdb.IDKey]), ExternalIDs: ids("openPorts")}
	pinned := guard.PinnedAddresses()
	of := "inport == @" + group.Name
	network = nbdb.Rows{PortGroups: []nbdb.PortGroup{group}, AddressSets: []nbdb.AddressSet{pinned}, ACLs: []nbdb.ACL{
		acl(group.Name, "openPorts", "openPortGuard", 2002, fmt.Sprintf("%s && (arp.spa == {$%s} || ip4.src == {$%[2]s} || ip6)", of, pinned.Name), "drop"),
		acl(group.Name, "openPorts", "openPortAllow", 2001, of+" && (arp.spa == 0.0.0.0 || (udp.src==68 && udp.dst==67))", "allow"),
		acl(group.Name, "openPorts", "openPortDeny", 2000, of, "drop"),
	}}
	match := fmt.Sprintf("inport == %q && (arp.spa == {%s} || ip4.src == {%[2]s})", port, addr)
	return network, []nbdb.ACL{acl(switchName, port, "openPortAddresses", 2001, match, "allow")}
}

// TestGuardOfEarlierVersion checks that the port group of open ports and each one's ACL are replaced in one transaction.
func TestGuardOfEarlierVersion(t *testing.T) {
	startBench(t, func(b *bench) {
		want := b.db.String()
		b.stop()
		network, port := rowgroup.Network("net").String(), rowgroup.Port("ns/net", "ns", "p1").String()
		rows, on := b.derivedRows(), podnet.SwitchName("net")
		earlier, own := guardOfFormat2(on, port1, "192.0.2.1")
		earlier.PortGroups[0].Ports = nbdb.NewMembers(port1)
		earlier.ACLs = append(earlier.ACLs, guard.PodGuard(on, podnet.LocalnetPortName("net"), false)...)
		earlier.Switches, earlier.Ports = rows[network].Switches, rows[network].Ports
		for key, rows := range map[string]nbdb.Rows{network: earlier, port: {Ports: rows[port].Ports, ACLs: own}, rowgroup.Slots("net").String(): {}} {
			change, err := nbdb.Diff(key, b.db.Rows(key, rows), rows)
			if err == nil {
				err = b.db.Apply(t.Context(), change)
			}
			if err != nil || change.Empty() {
				t.Fatalf("write the earlier rows of %s: %v: %v", key, change, err)
			}
		}
		before := b.db.transactions
		b.start()
		b.wantTransactions(before + 1)
		if d := cmp.Diff(want, b.db.String()); d != "" {
			t.Errorf("rows (-new +migrated):\n%s", d)
		}
	}, fixture.NAD, fixture.VM("p1", mac1, "192.0.2.1/24", podnet.StateOpen))
}

// TestDeniedAddressIsGuarded checks that a guest whose leased address belongs to another port is guarded like an open
// port. Port security can't hold it to an address.
func TestDeniedAddressIsGuarded(t *testing.T) {
	startBench(t, func(b *bench) {
		guarded := func() bool { return b.guards(mac1) }
		b.m.set(t, fixture.VM("p1", mac1, "192.0.2.2/24", podnet.StateBound))
		b.wantProblem("two have the address", podevent.AddressInUse)
		if !guarded() {
			t.Error("the port without an address is not guarded")
		}
		b.m.set(t, fixture.VM("p1", mac1, "192.0.2.3/24", podnet.StateBound))
		if guarded() {
			t.Error("the port is guarded with an address of its own")
		}
	}, fixture.NAD, fixture.VM("p2", mac2, "192.0.2.2/24", podnet.StateBound))
}

// TestKeptPortIsGuarded checks the guards of a port that stays as it is because its annotation, entry or NAD can't be
// read. An open port must stay guarded, and the address of any other port must stay closed to guests that choose theirs.
func TestKeptPortIsGuarded(t *testing.T) {
	testenv.Declare(t, testenv.SlowWithRace)
	second := strings.NewReplacer("name: net", "name: second", "ns/net", "ns/second").Replace
	nads := map[string]string{podnet.StateOpen: fixture.NAD, podnet.StateBound: fixture.LearningNAD}
	onSecond := func(pod string) string { return strings.ReplaceAll(pod, "ns/net", "ns/second") }
	const port = "ns.second_ns_p1"
	for name, unknown := range map[string]func(b *bench){
		"annotation": func(b *bench) { b.m.annotate("ns", "p1", podnet.Annotation, "{") },
		"entry":      func(b *bench) { b.m.annotate("ns", "p1", podnet.Annotation, `{"ns/second":{}}`) },
		"NAD":        func(b *bench) { b.m.remove(object.KindNAD, "ns/second") },
	} {
		t.Run(name, func(t *testing.T) {
			for state, want := range map[string]string{podnet.StateOpen: "", podnet.StateBound: "192.0.2.2"} {
				startBench(t, func(b *bench) {
					unknown(b)
					check := func(when string) {
						t.Helper()
						synctest.Wait()
						b.db.do(func() {
							if !slices.ContainsFunc(b.db.rows.Ports, func(p nbdb.Port) bool { return p.Name == port }) {
								t.Errorf("%s: %s: no port", state, when)
							}
							open, taken := false, false
							for _, a := range b.db.rows.AddressSets {
								open = open || a.Name == guard.OpenGuests().Name && a.Addresses.Has(mac1)
								taken = taken || a.Addresses.Has(want)
							}
							if open != (want == "") || taken != (want != "") {
								t.Errorf("%s: %s: guarded: %v, its address: %v", state, when, open, taken)
							}
						})
						if hasSlot := b.slots()[mac1] == "192.0.2.2"; hasSlot != (want == "") {
							t.Errorf("%s: %s: slots %v", state, when, b.slots())
						}
					}
					check("without")
					before := b.db.transactions
					b.stop()
					b.start()
					check("after a restart")
					if b.db.transactions != before {
						t.Errorf("%s: a restart has changed something", state)
					}
				}, nads[state], second(nads[state]), onSecond(fixture.VM("p1", mac1, "192.0.2.2/24", state)))
			}
		})
	}
}

// isGuestPort reports whether a port is a VM's.
func isGuestPort(p nbdb.Port) bool {
	return p.Options["disable_garp_rarp"] != "" && p.ExternalIDs["ovn-dhcp-ipam/announced-by-node"] == ""
}
