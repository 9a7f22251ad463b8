// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package podif

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/vishvananda/netlink"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ifconfig"
)

// leaseOf returns a lease with these routes, each in the form "DST GATEWAY".
func leaseOf(addr, gateway string, mtu int, routes ...string) dhcp.Lease {
	l := dhcp.Lease{Addr: netip.MustParsePrefix(addr), MTU: mtu}
	if gateway != "" {
		l.Gateway = netip.MustParseAddr(gateway)
	}
	for _, r := range routes {
		dst, by, _ := strings.Cut(r, " ")
		l.Routes = append(l.Routes, dhcp.Route{Dst: netip.MustParsePrefix(dst), Gateway: netip.MustParseAddr(by)})
	}
	return l
}

// TestReconfigureOnLayer3 corrects a scope whose mask has covered all nodes. The pod then needs the route to the other nodes.
func TestReconfigureOnLayer3(t *testing.T) {
	a := cnitest.EnterPod(t, 1400, 0)
	a.Layer3.Subnets = netip.MustParsePrefix("10.50.0.0/16")
	a.Layer3.Router = netip.MustParseAddr("10.50.1.1")
	save := func(s *ifconfig.Snapshot) error {
		a.Snapshot = s
		return nil
	}
	var old dhcp.Lease
	for _, addr := range []string{"10.50.1.7/16", "10.50.1.7/24"} {
		now := leaseOf(addr, "10.50.1.1", 0)
		if _, _, err := Reconfigure(a, old, now, time.Time{}, save); err != nil {
			t.Fatal(err)
		}
		if routes := cnitest.RunIP(t, "route"); strings.Contains(routes, "10.50.0.0/16 via 10.50.1.1") != (now.Addr.Bits() == 24) {
			t.Errorf("with %s, the pod has the routes\n%s", addr, routes)
		}
		old = now
	}
}

// TestReconfigure checks that a pod's interface follows each change
// of its lease, with and without a metric for the lease's routes.
func TestReconfigure(t *testing.T) {
	for _, metric := range []int{0, 50} {
		t.Run(fmt.Sprintf("metric %d", metric), func(t *testing.T) { testReconfigure(t, metric) })
	}
}

func testReconfigure(t *testing.T, metric int) {
	a := cnitest.EnterPod(t, 1400, metric)
	save := func(s *ifconfig.Snapshot) error {
		a.Snapshot = s
		return nil
	}
	none := dhcp.Lease{}
	first := leaseOf("10.1.0.5/24", "10.1.0.1", 1300, "10.9.0.0/16 10.1.0.2", "10.8.0.0/16 10.1.0.2")
	wide := leaseOf("10.1.0.5/16", "10.1.0.1", 1200, "10.9.0.0/16 10.1.0.2", "10.8.0.0/16 10.1.0.2")
	grown := leaseOf("10.1.0.5/16", "10.1.0.1", 1350, "10.9.0.0/16 10.1.0.4", "10.7.0.0/16 10.1.0.2")
	unlimited := leaseOf("10.1.0.5/16", "", 9000, "10.7.0.0/16 10.1.0.2")
	second := leaseOf("10.1.0.6/16", "10.1.0.1", 0, "10.7.0.0/16 10.1.0.2")
	single := leaseOf("10.2.0.5/32", "10.3.0.1", 1300)
	const foreign = "10.8.0.0/16 via 10.1.0.2 proto dhcp metric 10"
	for _, step := range []struct {
		name     string
		before   string // an ip(8) command to run first
		old, now dhcp.Lease
		addrs    string
		routes   []string // without the metric
		foreign  []string
		mtu      int
	}{
		{"first lease", "", none, first, "10.1.0.5/24",
			[]string{"default via 10.1.0.1", "10.8.0.0/16 via 10.1.0.2", "10.9.0.0/16 via 10.1.0.2"}, nil, 1300},
		{"mask, and a smaller MTU", "", first, wide, "10.1.0.5/16",
			[]string{"default via 10.1.0.1", "10.8.0.0/16 via 10.1.0.2", "10.9.0.0/16 via 10.1.0.2"}, nil, 1200},
		{"routes, and a larger MTU", "", wide, grown, "10.1.0.5/16",
			[]string{"default via 10.1.0.1", "10.7.0.0/16 via 10.1.0.2", "10.9.0.0/16 via 10.1.0.4"}, nil, 1350},
		{"told again", "", wide, grown, "10.1.0.5/16",
			[]string{"default via 10.1.0.1", "10.7.0.0/16 via 10.1.0.2", "10.9.0.0/16 via 10.1.0.4"}, nil, 1350},
		{"told again, with the old mask still there", "addr add 10.1.0.5/24 dev net1", first, grown, "10.1.0.5/16",
			[]string{"default via 10.1.0.1", "10.7.0.0/16 via 10.1.0.2", "10.9.0.0/16 via 10.1.0.4"}, nil, 1350},
		{"told again, with an old route still there", "route add 10.8.0.0/16 via 10.1.0.2 proto dhcp" + withMetric(metric), wide, grown, "10.1.0.5/16",
			[]string{"default via 10.1.0.1", "10.7.0.0/16 via 10.1.0.2", "10.9.0.0/16 via 10.1.0.4"}, nil, 1350},
		{"no gateway, and an MTU above the network's", "", grown, unlimited, "10.1.0.5/16",
			[]string{"10.7.0.0/16 via 10.1.0.2"}, nil, 1400},
		{"another address of the subnet, and a gateway", "addr add 198.51.100.5/24 dev net1", unlimited, second, "10.1.0.6/16 198.51.100.5/24",
			[]string{"default via 10.1.0.1", "10.7.0.0/16 via 10.1.0.2"}, nil, 1400},
		{"told again, with the old address still there", "addr add 10.1.0.5/16 dev net1", unlimited, second, "10.1.0.6/16 198.51.100.5/24",
			[]string{"default via 10.1.0.1", "10.7.0.0/16 via 10.1.0.2"}, nil, 1400},
		{"another subnet, of one address", "", second, single, "10.2.0.5/32 198.51.100.5/24",
			[]string{"default via 10.3.0.1", "10.3.0.1 scope link"}, nil, 1300},
		{"and back", "", single, first, "10.1.0.5/24 198.51.100.5/24",
			[]string{"default via 10.1.0.1", "10.8.0.0/16 via 10.1.0.2", "10.9.0.0/16 via 10.1.0.2"}, nil, 1300},
		{"a route that somebody else has added", "route add " + foreign + " dev net1", first, leaseOf("10.1.0.5/24", "", 1300), "10.1.0.5/24 198.51.100.5/24",
			nil, []string{foreign}, 1300},
		{"first again", "route del 10.8.0.0/16 metric 10", none, first, "10.1.0.5/24 198.51.100.5/24",
			[]string{"default via 10.1.0.1", "10.8.0.0/16 via 10.1.0.2", "10.9.0.0/16 via 10.1.0.2"}, nil, 1300},
		{"lease lost", "", first, none, "198.51.100.5/24", nil, nil, 1300},
		{"lost again", "", first, none, "198.51.100.5/24", nil, nil, 1300},
	} {
		if step.before != "" {
			cnitest.RunIP(t, step.before)
		}
		if step.now.Addr.IsValid() {
			seen := watchAddrs(t)
			routes, _, err := Reconfigure(a, step.old, step.now, time.Time{}, save)
			if err != nil {
				t.Fatalf("%s: %v", step.name, err)
			}
			if len(routes) != len(step.routes) {
				t.Errorf("%s: reconfigure names the routes %v", step.name, routes)
			}
			wantOrder(t, step.name, seen(), step.old.Addr, step.now.Addr)
		} else if _, _, err := Reconfigure(a, step.old, step.now, time.Time{}, save); err != nil {
			t.Fatalf("%s: %v", step.name, err)
		}
		want := slices.Clone(step.foreign)
		for _, r := range step.routes {
			want = append(want, routeText(r, metric))
		}
		addrs, routes, mtu := shown(t)
		if diff := cmp.Diff(step.addrs, addrs); diff != "" {
			t.Errorf("%s: addresses (-want +got):\n%s", step.name, diff)
		}
		if diff := cmp.Diff(slices.Sorted(slices.Values(want)), routes); diff != "" {
			t.Errorf("%s: routes (-want +got):\n%s", step.name, diff)
		}
		if mtu != step.mtu {
			t.Errorf("%s: MTU %d, want %d", step.name, mtu, step.mtu)
		}
	}
}

// routeText returns a route of a lease as ip(8) shows it.
func routeText(r string, metric int) string {
	dst, scope, onLink := strings.Cut(r, " scope")
	text := dst + " proto dhcp"
	if onLink {
		text += " scope" + scope
	}
	return text + withMetric(metric)
}

// withMetric returns what ip(8) adds to a route for its metric.
func withMetric(metric int) string {
	if metric == 0 {
		return ""
	}
	return fmt.Sprintf(" metric %d", metric)
}

// shown returns net1's addresses, its routes without the kernel's, both sorted, and its MTU.
func shown(t *testing.T) (addrs string, routes []string, mtu int) {
	t.Helper()
	var all []string
	for line := range strings.Lines(cnitest.RunIP(t, "-o -4 addr show dev net1")) {
		all = append(all, strings.Fields(line)[3])
	}
	for line := range strings.Lines(cnitest.RunIP(t, "route show dev net1")) {
		if !strings.Contains(line, "proto kernel") {
			routes = append(routes, strings.Join(strings.Fields(line), " "))
		}
	}
	link, err := netlink.LinkByName("net1")
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(all)
	slices.Sort(routes)
	return strings.Join(all, " "), routes, link.Attrs().MTU
}

// watchAddrs starts to record changes of net1's addresses. The function that it returns stops
// that and returns them: "+" and an address that was added, or "-" and one that was removed.
func watchAddrs(t *testing.T) func() []string {
	t.Helper()
	updates, done := make(chan netlink.AddrUpdate), make(chan struct{})
	if err := netlink.AddrSubscribe(updates, done); err != nil {
		t.Fatal(err)
	}
	return func() []string {
		const last = "203.0.113.9/32"
		cnitest.RunIP(t, "addr add", last, "dev net1")
		var seen []string
		for u := range updates {
			change := "-"
			if u.NewAddr {
				change = "+"
			}
			if u.LinkAddress.String() == last {
				break
			}
			seen = append(seen, change+u.LinkAddress.String())
		}
		close(done)
		for range updates {
		}
		cnitest.RunIP(t, "addr del", last, "dev net1")
		return seen
	}
}

// wantOrder fails the test if the old address was removed before the new one was added.
func wantOrder(t *testing.T, step string, seen []string, old, now netip.Prefix) {
	t.Helper()
	comes, goes := slices.Index(seen, "+"+now.String()), slices.Index(seen, "-"+old.String())
	if comes < 0 || goes >= 0 && goes < comes {
		t.Errorf("%s: %v", step, seen)
	}
}

// TestReconfigureKeepsChanges changes a pod as later plugins do, and then takes it through the life of a lease.
func TestReconfigureKeepsChanges(t *testing.T) {
	const sbr = `rule add from 10.1.0.5 table 100; route add 10.1.0.0/24 dev net1 proto kernel src 10.1.0.5 table 100;
		route add default via 10.1.0.1 proto dhcp table 100; route add 10.9.0.0/16 via 10.1.0.2 proto dhcp table 100; route flush dev net1`
	for _, c := range []struct{ name, commands, events string }{
		{"MTU", "link set net1 mtu 1280", "renew flush lose same lose next far"},
		{"sbr", sbr, "renew flush lose lose same next lose far"},
		{"sbr, flushed early", sbr, "flush far"},
		{"rule alone", "rule add from 10.1.0.5 table 7", "renew flush lose next"},
		{"deleted route", "route del 10.9.0.0/16", "renew flush lose same far"},
		{"added routes", "route add 192.0.2.0/24 via 10.1.0.1 src 10.1.0.5 mtu lock 1200; route add 10.5.0.0/16 via 10.4.0.1 dev net1 onlink table 300",
			"lose next renew flush far"},
		{"other default route first", "route prepend default dev other", "lose next far"},
		{"other default route last", "route append default dev other", "lose next far"},
		{"second address", "addr add 10.1.0.9/24 dev net1 label net1:a; route add 192.0.2.0/24 via 10.1.0.3 src 10.1.0.9", "lose same next lose same"},
		{"second address and sbr", "addr add 10.1.0.9/24 dev net1;" + sbr, "lose same next"},
	} {
		for _, promote := range []string{"0", "1"} {
			t.Run(fmt.Sprintf("%s, promote_secondaries %s", c.name, promote), func(t *testing.T) {
				testKeepsChanges(t, promote, c.commands, c.events, time.Time{})
			})
		}
		t.Run(c.name+", with a lifetime", func(t *testing.T) { testKeepsChanges(t, "1", c.commands, c.events, time.Now().Add(time.Hour)) })
	}
}

var lifetimes = regexp.MustCompile(`\d+sec`)

func testKeepsChanges(t *testing.T, promote, commands, events string, end time.Time) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	a := cnitest.EnterPod(t, 1400, 0)
	for _, device := range []string{"all", "net1"} {
		must(os.WriteFile("/proc/sys/net/ipv4/conf/"+device+"/promote_secondaries", []byte(promote), 0))
	}
	save := func(s *ifconfig.Snapshot) error {
		data, err := json.Marshal(s)
		must(err)
		a.Snapshot = nil
		return json.Unmarshal(data, &a.Snapshot)
	}
	leases := map[string]dhcp.Lease{
		"same": leaseOf("10.1.0.5/24", "10.1.0.1", 0, "10.9.0.0/16 10.1.0.2"),
		"next": leaseOf("10.1.0.6/24", "10.1.0.1", 0, "10.9.0.0/16 10.1.0.2"),
		"far":  leaseOf("10.2.0.5/24", "10.2.0.1", 0, "10.9.0.0/16 10.2.0.2"),
	}
	held := leases["same"]
	show := func() string {
		_, _, mtu := shown(t)
		text := fmt.Sprintln(mtu, lifetimes.ReplaceAllString(cnitest.RunIP(t, "-o -4 addr"), ""), cnitest.RunIP(t, "-4 route show table all type unicast"), cnitest.RunIP(t, "rule"))
		return strings.NewReplacer(held.Addr.Addr().String(), "LEASED", strings.TrimSuffix(held.Gateway.String(), "1"), "SUBNET.", " linkdown", "").Replace(text)
	}
	_, _, err := Reconfigure(a, dhcp.Lease{}, held, end, save)
	must(err)
	if a.Snapshot != nil && end.IsZero() {
		t.Errorf("an unchanged pod has the snapshot %+v", a.Snapshot)
	}
	for command := range strings.SplitSeq(commands, ";") {
		cnitest.RunIP(t, command)
	}
	want := show()
	old := held
	for event := range strings.FieldsSeq(events) {
		switch event {
		case "lose":
			_, _, err = Reconfigure(a, held, dhcp.Lease{}, time.Time{}, save)
			old = dhcp.Lease{}
		case "flush":
			cnitest.RunIP(t, "-4 addr flush dev net1")
			fallthrough
		case "renew":
			_, err = RestoreAddress(a, held, end, save)
		default:
			held = leases[event]
			_, _, err = Reconfigure(a, old, held, end, save)
			old = held
		}
		must(err)
		if addrs, _, _ := shown(t); strings.Contains(addrs, held.Addr.String()) == (event == "lose") {
			t.Fatalf("after %s: addresses %q", event, addrs)
		}
		if diff := cmp.Diff(want, show()); diff != "" && event != "lose" {
			t.Fatalf("after %s (-want +got):\n%s", event, diff)
		}
	}
}

// TestOlderDaemonMakesAddressPermanent gives a renewal the snapshot as a daemon of version 0.10 reads it.
func TestOlderDaemonMakesAddressPermanent(t *testing.T) {
	a := cnitest.EnterPod(t, 1400, 0)
	save := func(s *ifconfig.Snapshot) error {
		a.Snapshot = s
		return nil
	}
	lease, end := leaseOf("10.1.0.5/24", "10.1.0.1", 0, "10.9.0.0/16 10.1.0.2"), time.Now().Add(time.Hour)
	if _, _, err := Reconfigure(a, dhcp.Lease{}, lease, end, save); err != nil {
		t.Fatal(err)
	}
	cnitest.RunIP(t, "route del 10.9.0.0/16")
	if err := SaveRoutes(a, lease, end, save); err != nil {
		t.Fatal(err)
	}
	routes := cnitest.RunIP(t, "route")
	if addr := cnitest.RunIP(t, "-4 addr show dev net1"); strings.Contains(addr, "forever") {
		t.Fatalf("the address has no lifetime:\n%s", addr)
	}
	a.Snapshot.Intact, a.Snapshot.Plain = false, false
	if restored, err := RestoreAddress(a, lease, time.Time{}, save); restored || err != nil {
		t.Fatalf("restored: %v, error: %v", restored, err)
	}
	if addr := cnitest.RunIP(t, "-4 addr show dev net1"); !strings.Contains(addr, "valid_lft forever") {
		t.Errorf("the address still has a lifetime:\n%s", addr)
	}
	if diff := cmp.Diff(routes, cnitest.RunIP(t, "route")); diff != "" {
		t.Errorf("routes (-want +got):\n%s", diff)
	}
}
