// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/sbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/seed"
)

var sequences = flag.Int("sequences", 100, "how many random sequences of events TestIncrementalMatchesFullSync goes through with TEST_CASES=all")

// TestIncrementalMatchesFullSync changes leased, static, virtual and adopted addresses, MAC addresses, client identifiers, nodes, zones, labels, NADs,
// topologies, chassis, static ranges, the grants and stations of appliances, migrations, policies, their logging, port bindings and what OVN hears from guests at random, and has the database refuse some rows
// for a while. The rows must always be those that a new controller would make: it writes nothing. Half of the sequences
// check that after each step, the others only at the end, so that one controller sees them all.
//
// A new controller overlooks whatever nbdb.Diff overlooks. So the rows are also compared with the derived ones directly.
//
// That includes the ports of other zones that the controller has seen no need to derive.
//
// After each check the database is erased, and the same rows must return.
func TestIncrementalMatchesFullSync(t *testing.T) {
	removable := sets.New[string]()
	var checks, erasures int
	withPrivilege := map[string]int{}
	adoptions := &adoptionTally{}
	for seed := range uint64(seed.Count(*sequences)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 1))
			sb := &southboundFake{}
			adopting, granting := seed%4 >= 2, seed%3 == 0
			var grants string
			if granting {
				grants = ", {network: red, " + randomGrant + ", namespaces: [a]}, {network: blue, " + randomGrant + ", namespaces: [a]}"
			}
			share := 1 + int(seed/4%2)
			configure := func(cfg *Config, m *memory) {
				cfg.Learn = podnet.LearnAll
				cfg.AnnotatePod = m.annotatePod
				// With this keepFor, no record expires while the controllers are compared.
				cfg.StaticRanges = fmt.Sprintf(`[{network: red, range: 192.0.2.2-192.0.2.3, subnet: 192.0.2.0/24, namespaces: [a, b],
  adopt: %[1]v, keepFor: 6m40s, addressesPerNamespace: %[2]d},
{network: blue, range: "2001:db8::1", subnet: "2001:db8::/64", namespaces: [a], adopt: %[1]v, keepFor: 0s}%[3]s]`, adopting, share, grants)
			}
			w := newWorld(random, sb)
			w.adopting, w.granting = adopting, granting
			zone, red := oneOf(random, "", "z1"), randomNetwork(random, "red")
			if adopting || granting { // with a random network, few sequences would get as far as a record or a station
				red = edited(fixture.NAD, "namespace: ns", "namespace: a", "name: net", "name: red", "ns/net", "a/red", `"net"`, `"red"`)
			}
			prepare := func(l *loop, m *memory) {
				sb.use(l, m)
				l.state.SetZonePublishes("z2", seed%5 > 0) // the pods of its VMs are packed then
				setChassis(l, w.allChassis()...)
			}
			(&bench{zone: zone, configure: configure, prepare: prepare}).run(t, func(b *bench) {
				var events []string
				b.checkMetering()
				adoptions.watch(b)
				const steps = 12
				for step := range steps {
					for range 1 + random.IntN(3) {
						event := w.event(b)
						events = append(events, event)
						b.change(event)
						if random.IntN(3) == 0 {
							time.Sleep(unboundAfter) // long enough to remove ports that OVN had bound
						}
					}
					b.db.refuseNoGroup()
					if step == steps-1 {
						events = append(events, b.removeStrandedPods()...)
					}
					// Leases end at multiples of five minutes, and so not while the controllers are compared.
					time.Sleep(time.Until(time.Now().Truncate(5 * time.Minute).Add(5 * time.Minute)))
					time.Sleep(unboundAfter + 4*maxRetry) // a port waits for its groups, and these for their network
					synctest.Wait()
					if seed%2 == 1 && step < steps-1 {
						continue
					}
					rows, before := b.db.String(), b.db.transactions
					b.stop()
					b.deriveAllPorts()
					derived := b.derivedRows()
					if d := b.differenceFrom(derived); d != "" {
						t.Fatalf("rows (-derived +stored):\n%s\nafter the events:\n%s", d, strings.Join(events, "\n---\n"))
					}
					b.wantKeysRemovable(derived, removable)
					if port := b.misguardedPort(derived); port != "" {
						t.Fatalf("the guard is wrong about port %s:\n%s\nafter the events:\n%s", port, rows, strings.Join(events, "\n---\n"))
					}
					if addr := b.ownAndVirtual(derived); addr != "" {
						t.Fatalf("%s is one port's own and another's virtual IP:\n%s\nafter the events:\n%s", addr, rows, strings.Join(events, "\n---\n"))
					}
					if fault := b.adoptionFault(derived, share); fault != "" {
						t.Fatalf("%s:\n%s\nafter the events:\n%s", fault, rows, strings.Join(events, "\n---\n"))
					}
					if fault := b.applianceFault(derived); fault != "" {
						t.Fatalf("%s:\n%s\nafter the events:\n%s", fault, rows, strings.Join(events, "\n---\n"))
					}
					for _, name := range b.privilegesInUse() {
						withPrivilege[name]++
					}
					adoptions.countAnswers(b)
					b.start()
					time.Sleep(unboundAfter + maxRetry)
					synctest.Wait()
					if b.db.transactions != before {
						t.Fatalf("a restart has changed the rows (-before +after):\n%s\nafter the events:\n%s", cmp.Diff(rows, b.db.String()), strings.Join(events, "\n---\n"))
					}
					d, erased := b.changesByLoss(random.IntN(2) == 0)
					if d != "" {
						t.Fatalf("the loss of the database has changed the rows (-before +after):\n%s\nafter the events:\n%s", d, strings.Join(events, "\n---\n"))
					}
					checks++
					if erased {
						erasures++
						events = append(events, "# the database is erased")
					}
				}
			}, red, randomNetwork(random, "blue"), zonedNode("n1", "z1", "True"), zonedNode("n3", "z1", "True"), zonedNode("n2", oneOf(random, "z1", "z2"), "True"))
		})
	}
	t.Logf("the database was erased at %d of %d checks", erasures, checks)
	t.Logf("adoptions: %v", adoptions.counts)
	if missing := adoptions.missing(); checks > 500 && len(missing) > 0 {
		t.Errorf("these never happened: %q", missing)
	}
	t.Logf("checks at which a privilege was in use: %v", withPrivilege)
	if checks > 500 && len(withPrivilege) < 3 {
		t.Error("one of the three privileges was never in use")
	}
	if checks > 100 && erasures < checks/2 {
		t.Error("too few moments were quiet")
	}
}

// randomNetwork returns a NAD with random settings. It may name the network of the other NAD.
func randomNetwork(random *rand.Rand, name string) string {
	pick := func(choices ...string) string { return oneOf(random, choices...) }
	topology := `"localnet"` + pick(``, ``, `,"physicalNetworkName":"shared"`)
	ipam := pick("", "", `,"ipv6":"auto"`, `,"answer":"ovn"`, `,"ipv6":"dhcp","answer":"ovn"`, `,"ipv6":"auto","ipv4":"off"`)
	if random.IntN(3) == 0 {
		topology = `"layer2","subnets":` + pick(`"192.0.0.0/16"`, `"192.0.0.0/16"`, `"192.0.2.0/24"`, `"172.16.0.0/24"`)
		address := pick("10.1.0.50/24", "10.1.0.50/24", "10.1.0.51/24")
		ipam = `,"relay":{"server":"10.2.0.2","address":"` + address + `","nextHop":"10.1.0.1","nodes":` + pick(`["n1"]`, `["n2","n1"]`) + `}`
		topology += pick(``, `,"physicalNetworkName":"shared"`, `,"physicalNetworkName":"shared"`)
	}
	return fmt.Sprintf(`
kind: NetworkAttachmentDefinition
metadata: {namespace: a, name: %[1]s, creationTimestamp: "2026-01-01T00:00:0%[2]dZ", labels: {team: %[3]s}}
spec: {config: '{"name":"%[4]s","type":"ovn-k8s-cni-overlay","netAttachDefName":"a/%[1]s","topology":%[8]s,%[5]s"ipam":{"type":"%[6]s"%[7]s}}'}
`, name, random.IntN(2), pick("s", "t"), pick(name, name, name, "red", "red", "cluster_udn_c"), pick("", "", "", "", `"vlan":7,`, `"vlanID":7,`, `"allowDHCPServer":true,`, `"learn":"off",`), pick("dhcp", "dhcp", "dhcp", "dhcp", ""),
		ipam, topology)
}

// world has the choices for one sequence of events. It reduces about half of the lists of choices, so that objects
// conflict more often.
type world struct {
	random *rand.Rand
	sb     *southboundFake
	some   map[string][]string
	pods   map[string][]any // by name: the name, and a value for each of podFields
	// chassis has the name and the physical networks of each node's chassis; "" for none.
	chassis map[string]string
	// adopting means that ranges are open to adoption, and guests claim addresses.
	adopting bool
	// granting means that the networks grant privileges, and pods ask for them.
	granting bool
}

func newWorld(random *rand.Rand, sb *southboundFake) world {
	return world{random, sb, map[string][]string{}, map[string][]any{}, map[string]string{"n1": "one shared", "n2": "two shared"}, false, false}
}

// allChassis returns the arguments for setChassis.
func (w world) allChassis() (all []string) {
	for node, chassis := range w.chassis {
		if chassis != "" {
			all = append(all, node+" "+chassis)
		}
	}
	return all
}

func (w world) pick(choices ...string) string {
	all := strings.Join(choices, "|")
	if w.some[all] == nil {
		w.some[all] = choices
		if len(choices) > 2 && w.random.IntN(2) == 0 {
			w.random.Shuffle(len(choices), func(i, j int) { choices[i], choices[j] = choices[j], choices[i] })
			w.some[all] = choices[:1+w.random.IntN(len(choices))]
		}
	}
	return oneOf(w.random, w.some[all]...)
}

func zonedNode(name, zone, ready string) string {
	return fmt.Sprintf("kind: Node\nmetadata: {name: %s, annotations: {k8s.ovn.org/zone-name: %s}}\nstatus: {conditions: [{type: Ready, status: %q}]}", name, zone, ready)
}

// event returns a random change for bench.change, or changes something in the databases and returns a comment.
func (w world) event(b *bench) string {
	pick, random := w.pick, w.random
	name := pick("p1", "p2", "p3")
	if w.granting && random.IntN(2) == 0 {
		return w.applianceEvent(b, name)
	}
	if w.adopting && random.IntN(2) == 0 {
		return w.adoptionEvent(b, name)
	}
	switch kind := pick("node", "node", "node", "node", "NAD", "NAD", "NAD", "removal", "removal", "chassis", "ranges", "any", "any", "binding", "ARP", "ARP", "ARP", "refusal", "logging"); {
	case random.IntN(5) < 2: // a pod
	case kind == "NAD":
		return randomNetwork(random, pick("red", "blue", "green"))
	case kind == "removal":
		return pick("- NetworkAttachmentDefinition a/red", "- NetworkAttachmentDefinition a/blue", "- Pod a/"+name, "- Pod a/"+name, "- Node /n1", "- Node /n2")
	case kind == "chassis":
		node := pick("n1", "n2")
		w.chassis[node] = oneOf(random, "", node+" shared red blue", "new-"+node+" shared", "new-"+node+" other")
		b.setChassis(w.allChassis()...)
		return fmt.Sprintf("# the chassis are %q", w.chassis)
	case kind == "ranges":
		ranges := oneOf(random, "[]", "[{range: 192.0.2.2, subnet: 192.0.2.0/24, namespaces: [a]}]", "[{range: 192.0.2.1-192.0.2.3, subnet: 192.0.2.0/24, namespaces: [b]}]")
		if w.adopting && random.IntN(2) == 0 {
			ranges = strings.Replace(ranges, "}", ", adopt: true}", 1)
		}
		return fmt.Sprintf("kind: ClusterUserDefinedNetwork\nmetadata: {name: c, annotations: {ovn-dhcp-ipam/static-ranges: %q}}", ranges)
	case kind == "node":
		return zonedNode(pick("n1", "n2"), oneOf(random, "z1", "z2"), oneOf(random, "True", "Unknown"))
	case kind == "any":
		return randomChange(random)
	case kind == "logging":
		annotation := oneOf(random, logBoth, logBoth, `{"deny": "info"}`, `{"allow": "debug", "deny": "x"}`, "")
		return loggingNamespace("a", annotation) + "\n---\n" + loggingNamespace("b", annotation)
	case kind == "binding":
		up := random.IntN(2) == 0
		b.db.do(func() {
			for i := range b.db.rows.Ports {
				if strings.HasSuffix(b.db.rows.Ports[i].Name, "_a_"+name) {
					b.db.rows.Ports[i].Up = up
				}
			}
		})
		b.pending.addAll()
		return fmt.Sprintf("# the port of pod %s is up: %v", name, up)
	case kind == "ARP":
		return w.claim(b)
	case kind == "refusal":
		refused := oneOf(random, rowgroup.KindNetwork, rowgroup.KindPort, rowgroup.KindPolicy, rowgroup.KindDeny, rowgroup.KindSet)
		b.db.refuseGroup(refused)
		return fmt.Sprintf("# the database refuses each %s", refused)
	}
	fields := podFields()
	if w.pods[name] == nil {
		w.pods[name] = []any{name}
		for _, choices := range fields {
			w.pods[name] = append(w.pods[name], pick(choices...))
		}
	}
	i := random.IntN(len(fields))
	w.pods[name][1+i] = pick(fields[i]...)
	return b.withRecords(name, fmt.Sprintf(`
kind: Pod
metadata:
  namespace: a
  name: %[1]s
  uid: uid-%[1]s
  creationTimestamp: "2026-01-01T00:00:0%[2]sZ"%[3]s
  labels: {team: %[4]s%[5]s}
  annotations: {k8s.ovn.org/pod-networks: '{"a/%[6]s":{"mac_address":"%[7]s","ip_addresses":%[8]s,"ipam_mode":"dhcp","dhcp":{"state":"%[9]s"%[10]s%[11]s%[12]s%[13]s}%[16]s}}'}
spec: {nodeName: %[14]s}
status: {phase: %[15]s}
`, w.pods[name]...))
}

// claim has the guest on an open port use a random address.
func (w world) claim(b *bench) string {
	var open []nbdb.Port
	for _, p := range b.db.All().Ports {
		if p.Enabled == nil && isGuestPort(p) && strings.Contains(p.PortSecurity[0], " 0.0.0.0/0") {
			open = append(open, p)
		}
	}
	if len(open) == 0 {
		return "# no port is open"
	}
	p, ip := open[w.random.IntN(len(open))], oneOf(w.random, "192.0.2.1", "192.0.2.2", "192.0.2.3", "192.0.2.4")
	mac, _, _ := strings.Cut(p.PortSecurity[0], " ")
	network := p.ExternalIDs["k8s.ovn.org/network"]
	w.sb.hear(podnet.LearnerPortName(network), sbdb.MACBinding{MAC: mac, IP: netip.MustParseAddr(ip), Time: time.Now()})
	return fmt.Sprintf("# the guest on port %s uses %s", p.Name, ip)
}

// podFields returns the choices for each field in which pods differ. Only one field changes at a time, so that pods
// still conflict while something else happens.
func podFields() [][]string {
	return [][]string{
		{"0", "1"},
		{"", "", "", "\n  deletionTimestamp: \"2026-01-01T00:00:00Z\""},
		{"s", "t"},
		{"", "", ", vm.kubevirt.io/name: vm1", ", vm.kubevirt.io/name: vm2", ", vm.kubevirt.io/name: vm1, kubevirt.io/migrationJobUID: j, kubevirt.io/nodeName: n1"},
		{"red", "red", "red", "blue", "blue", "green"},
		{mac1, mac1, mac2, mac2, "0a:58:0a:01:00:32"}, // pods often have the same MAC address, and the last is a router's
		{"null", `["192.0.2.1/24"]`, `["192.0.2.1/24"]`, `["192.0.2.2/24"]`, `["192.0.2.1/24","2001:db8::1/64"]`, `["2001:db8::1/64"]`, `["10.1.0.50/24"]`},
		{"", "open", "open", "bound", "bound", "lost"},
		{"", "", "", `,"client_id":"010a0000000001"`, `,"client_id":"616263"`},
		{"", "", `,"ipv6":true`, `,"ipv6":true,"ipv6_only":true`},
		{"", "", `,"answer":{}`, `,"answer":{"lease_time":900}`, `,"answer":{"lease_time":600}`},
		{"", "", `,"expires":"2000-01-01T00:20:00Z"`, `,"expires":"2000-01-01T00:40:00Z"`}, // a sequence takes an hour from 2000 on
		{"n1", "n2"},
		{"Running", "Running", "Running", "Succeeded"},
		{
			"", "", "", `,"static":{"addresses":["192.0.2.2"]}`, `,"static":{"virtual_ips":["192.0.2.2"]}`,
			`,"static":{"addresses":["192.0.2.1"],"grant":{"subnet":"192.0.2.0/24"}}`, `,"static":{"virtual_ips":["192.0.2.1","2001:db8::1"],"grant":{}}`,
		},
	}
}
