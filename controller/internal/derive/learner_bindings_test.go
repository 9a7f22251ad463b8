// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/learning"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/sbdb"
)

func TestDecide(t *testing.T) {
	var flood, outside []sbdb.MACBinding
	for n := range learning.FloodLimit + 1 {
		outside = append(outside, fixture.MACBinding(n, fmt.Sprintf("fe80::%d", n)))
		flood = append(flood, fixture.MACBinding(n, fmt.Sprintf("192.0.2.%d", 100+n)))
	}
	open := fixture.VM("p1", mac1, "192.0.2.1/24", podnet.StateOpen)
	lost := strings.Replace(fixture.VM("p1", mac1, "", podnet.StateLost), `"source"`, `"renewal":{"identity":"ff","lapsed":"192.0.2.1"},"source"`, 1)
	withSibling := strings.Replace(open, `{"ns/net":`, `{"ns/net/1":{"mac_address":"`+mac2+`","ip_addresses":["192.0.2.2/24"],"ipam_mode":"dhcp"},"ns/net":`, 1)
	for _, test := range []struct {
		name     string
		nad      string
		objects  []string
		both     bool // both pods have a port with the MAC address
		observed []sbdb.MACBinding
		port     bool
		accept   string
		refused  string // part of the reason
		dropped  int
		useless  int // how many of dropped are in learning.BindingDecision.Useless, if an address is accepted
		flood    bool
	}{
		{name: "another address", objects: []string{open}, observed: []sbdb.MACBinding{fixture.MACBinding(1, "192.0.2.1"), fixture.MACBinding(2, "192.0.2.7")},
			port: true, accept: "192.0.2.7/24", dropped: 1},
		{name: "the latest counts", objects: []string{open}, observed: []sbdb.MACBinding{fixture.MACBinding(3, "192.0.2.8"), fixture.MACBinding(2, "192.0.2.7")},
			port: true, accept: "192.0.2.8/24", dropped: 1},
		{name: "its own, which OVN announces", objects: []string{open}, observed: []sbdb.MACBinding{fixture.MACBinding(1, "192.0.2.1")}, port: true},
		{name: "its other NIC's hides nothing", objects: []string{withSibling}, observed: []sbdb.MACBinding{fixture.MACBinding(1, "192.0.2.7"), fixture.MACBinding(2, "192.0.2.2")},
			port: true, accept: "192.0.2.7/24", dropped: 1, useless: 1},
		{name: "nothing", objects: []string{open}, port: true},
		{name: "gateway", objects: []string{open}, observed: []sbdb.MACBinding{fixture.MACBinding(1, "192.0.2.254")}, port: true, refused: "gateway"},
		{name: "DHCP server", objects: []string{open}, observed: []sbdb.MACBinding{fixture.MACBinding(1, "192.0.2.253")}, port: true, refused: "DHCP server"},
		{name: "off the subnet", objects: []string{open}, observed: []sbdb.MACBinding{fixture.MACBinding(1, "198.51.100.1")}, port: true, refused: "outside"},
		{name: "a neighbour's", objects: []string{open, fixture.Pod("p2", mac2, "192.0.2.2/24")}, observed: []sbdb.MACBinding{fixture.MACBinding(1, "192.0.2.2")},
			port: true, refused: "pod ns/p2 has it"},
		{name: "another lease's gateway", objects: []string{open, strings.Replace(fixture.Pod("p2", mac2, "192.0.2.2/24"), `"ipam_mode"`, `"gateway_ips":["192.0.2.200"],"ipam_mode"`, 1)},
			observed: []sbdb.MACBinding{fixture.MACBinding(1, "192.0.2.200")}, port: true, refused: "gateway"},
		{name: "no address yet, but a neighbour's subnet", objects: []string{fixture.VM("p1", mac1, "", podnet.StateOpen), fixture.Pod("p2", mac2, "192.0.2.2/25")},
			observed: []sbdb.MACBinding{fixture.MACBinding(1, "192.0.2.7")}, port: true, accept: "192.0.2.7/25"},
		{name: "no subnet", objects: []string{fixture.VM("p1", mac1, "", podnet.StateOpen)}, observed: []sbdb.MACBinding{fixture.MACBinding(1, "192.0.2.7")},
			port: true, refused: "subnet is not known"},
		{name: "no subnet, but its lost lease", objects: []string{lost}, observed: []sbdb.MACBinding{fixture.MACBinding(1, "192.0.2.1")}, port: true, accept: "192.0.2.1/32"},
		{name: "no subnet, and not its lost lease", objects: []string{lost}, observed: []sbdb.MACBinding{fixture.MACBinding(1, "192.0.2.7")},
			port: true, refused: "subnet is not known"},
		{name: "an address without a mask hides no subnet", objects: []string{fixture.VM("p1", mac1, "192.0.2.1/32", podnet.StateOpen), fixture.Pod("p2", mac2, "192.0.2.2/25")},
			observed: []sbdb.MACBinding{fixture.MACBinding(1, "192.0.2.7")}, port: true, accept: "192.0.2.7/25"},
		{name: "pinned", objects: []string{fixture.VM("p1", mac1, "192.0.2.1/24", podnet.StateBound)}, observed: []sbdb.MACBinding{fixture.MACBinding(1, "192.0.2.7")},
			port: true, dropped: 1},
		{name: "neighbor discovery and a probe hide nothing", objects: []string{open}, observed: []sbdb.MACBinding{fixture.MACBinding(1, "192.0.2.7"), fixture.MACBinding(2, "fe80::1"), fixture.MACBinding(3, "0.0.0.0")},
			port: true, accept: "192.0.2.7/24", dropped: 2, useless: 1},
		{name: "flood of neighbor discovery", objects: []string{open}, observed: outside, port: true, dropped: learning.FloodLimit + 1},
		{name: "neighbor discovery of nobody's", objects: []string{fixture.Pod("p2", mac2, "192.0.2.2/24")}, observed: outside, dropped: learning.FloodLimit + 1},
		{name: "flood", objects: []string{open}, observed: flood, port: true, dropped: learning.FloodLimit + 1, flood: true},
		{name: "flood of one that is not learned about", objects: []string{fixture.Pod("p1", mac1, "")}, observed: flood, port: true, dropped: learning.FloodLimit + 1, flood: true},
		{name: "a pod's own", objects: []string{fixture.Pod("p1", mac1, "192.0.2.1/24")}, observed: []sbdb.MACBinding{fixture.MACBinding(1, "192.0.2.7")}},
		{name: "nobody's", objects: []string{fixture.Pod("p2", mac2, "192.0.2.2/24")}, observed: []sbdb.MACBinding{fixture.MACBinding(1, "192.0.2.7")}},
		{name: "two have the MAC address", objects: []string{open, fixture.VM("p2", mac1, "", podnet.StateOpen)}, both: true, observed: []sbdb.MACBinding{fixture.MACBinding(1, "192.0.2.7")}},
		{name: "another one wants the MAC address", objects: []string{open, fixture.Pod("p2", mac1, "")}, observed: []sbdb.MACBinding{fixture.MACBinding(1, "192.0.2.7")},
			port: true, accept: "192.0.2.7/24"},
		{name: "not on this network", nad: fixture.NAD, objects: []string{open}, observed: []sbdb.MACBinding{fixture.MACBinding(1, "192.0.2.7")}},
	} {
		t.Run(test.name, func(t *testing.T) {
			m := source{}
			m.set(t, fixture.LearningNAD)
			if test.nad != "" {
				m.set(t, test.nad)
			}
			for _, o := range test.objects {
				m.set(t, o)
			}
			st := load(m, DefaultPluginType, "")
			k := rowgroup.Port("ns/net", "ns", "p1")
			st.SetRows(k, st.desiredRows(k).Rows)
			if test.both {
				st.SetRows(rowgroup.Port("ns/net", "ns", "p2"), st.desiredRows(k).Rows)
			}
			c := st.learner.EvaluateBindings(time.Unix(100, 0), "net", mac1, test.observed)
			if (c.Port == k) != test.port || c.Port != k && c.Port != (rowgroup.Key{}) {
				t.Fatalf("port %v", c.Port)
			}
			if got := c.Accept; test.accept == "" && got.IsValid() || test.accept != "" && got != netip.MustParsePrefix(test.accept) {
				t.Errorf("accepted %v, want %q", got, test.accept)
			}
			if (c.Rejected == "") != (test.refused == "") || !strings.Contains(c.Rejected, test.refused) {
				t.Errorf("refused %q, want %q", c.Rejected, test.refused)
			}
			if len(c.Superseded)+len(c.Useless) != test.dropped || c.Accept.IsValid() && len(c.Superseded) != test.dropped-test.useless {
				t.Errorf("superseded %v and useless %v, want %d in all and %d useless", c.Superseded, c.Useless, test.dropped, test.useless)
			}
			if c.Flood != test.flood {
				t.Errorf("flood is %v", c.Flood)
			}
		})
	}
}

// TestConsent checks that an open port passes addresses that nobody has leased to it only if the NAD allows that.
// Neither a device for the guest nor what the pod's annotation says of it is enough.
func TestConsent(t *testing.T) {
	for learn, any := range map[string]bool{"": false, podnet.LearnOff: false, podnet.LearnAuto: false, podnet.LearnAll: true} {
		m := source{}
		nad := strings.Replace(fixture.NAD, "name: net}", "name: net, annotations: {k8s.v1.cni.cncf.io/resourceName: example.com/vf}}", 1)
		if learn != "" {
			nad = strings.Replace(nad, `"topology"`, `"learn":"`+learn+`","topology"`, 1)
		}
		m.set(t, nad)
		m.set(t, strings.Replace(fixture.VM("p1", mac1, "192.0.2.1/24", podnet.StateOpen), `"dhcp":{`, `"dhcp":{"unseen":true,`, 1))
		st := load(m, DefaultPluginType, "")
		chooses := st.in.Members.MembersOf(st.networks.PolicyNetwork("net").ChoosingGuests().Name).Has(mac1)
		own := st.desiredRows(rowgroup.Slots("net")).Rows.AddressSets[1].Addresses.Has("192.0.2.1")
		if chooses != any || own == any {
			t.Errorf("learn %q: the port passes any address: %v, only its own: %v", learn, chooses, own)
		}
		if st.learner.HasLearningRouter("net") != any {
			t.Errorf("learn %q: the network has a learner: %v", learn, !any)
		}
	}
}
