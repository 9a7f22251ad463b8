// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package podif

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ifconfig"
)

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
			t.Run(fmt.Sprintf("%s, promote_secondaries %s", c.name, promote), func(t *testing.T) { testKeepsChanges(t, promote, c.commands, c.events) })
		}
	}
}

func testKeepsChanges(t *testing.T, promote, commands, events string) {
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
		text := fmt.Sprintln(mtu, cnitest.RunIP(t, "-o -4 addr"), cnitest.RunIP(t, "-4 route show table all type unicast"), cnitest.RunIP(t, "rule"))
		return strings.NewReplacer(held.Addr.Addr().String(), "LEASED", strings.TrimSuffix(held.Gateway.String(), "1"), "SUBNET.", " linkdown", "").Replace(text)
	}
	_, _, err := Reconfigure(a, dhcp.Lease{}, held, save)
	must(err)
	if a.Snapshot != nil {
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
			_, _, err = Reconfigure(a, held, dhcp.Lease{}, save)
			old = dhcp.Lease{}
		case "flush":
			cnitest.RunIP(t, "-4 addr flush dev net1")
			fallthrough
		case "renew":
			_, err = RestoreAddress(a, held, save)
		default:
			held = leases[event]
			_, _, err = Reconfigure(a, old, held, save)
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
