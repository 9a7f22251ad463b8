// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"encoding/json"
	"errors"
	"log/slog"
	"strings"
	"testing"
)

func TestReplaces(t *testing.T) {
	old := Attachment{
		ContainerID: "c1", IfName: "net1", Namespace: "ns", Pod: "web", UID: "u1", Sequence: 5,
		OnNetwork: OnNetwork{NADKey: "ns/lan", Network: "lan", MAC: "02:00:00:00:00:01"},
	}
	for _, test := range []struct {
		name   string
		change func(*Attachment)
		// An attachment that replaces another gets its entry in the annotation. One that inherits gets its lease, too.
		replaces, inheritsLeaseOf bool
	}{
		{"a newer sandbox", func(a *Attachment) { a.ContainerID, a.Sequence = "c2", 6 }, true, true},
		{"a newer pod of the same name", func(a *Attachment) { a.ContainerID, a.UID, a.Sequence = "c2", "u2", 6 }, true, true},
		{"an older sandbox", func(a *Attachment) { a.ContainerID, a.Sequence = "c2", 4 }, false, false},
		{"itself", func(a *Attachment) {}, false, false},
		{"another MAC address", func(a *Attachment) { a.MAC, a.Sequence = "02:00:00:00:00:02", 6 }, true, false},
		{"another client identifier", func(a *Attachment) { a.ClientID, a.Sequence = "00", 6 }, true, false},
		{"another pod that asks for the same MAC", func(a *Attachment) { a.Pod, a.Sequence = "thief", 6 }, false, false},
		{"another NAD of the network", func(a *Attachment) { a.NADKey, a.Sequence = "ns/lan2", 6 }, false, false},
		{"another network", func(a *Attachment) { a.Network, a.Sequence = "wan", 6 }, true, false},
	} {
		newer := old
		test.change(&newer)
		if got := newer.Replaces(old); got != test.replaces {
			t.Errorf("%s replaces: %v", test.name, got)
		}
		if got := newer.inheritsLeaseOf(old); got != test.inheritsLeaseOf {
			t.Errorf("%s inherits: %v", test.name, got)
		}
	}
}

// TestRecordFormat checks that the format of records doesn't change, since later daemons read them.
func TestRecordFormat(t *testing.T) {
	const lease = `{"addr":"10.1.0.5/24","server":"10.1.0.1","acquired":"2026-01-02T03:04:05Z","hardware_addr":"02:00:00:00:00:01","client_id":"01020000000001"}`
	const record = `{"state":"live","sequence":7,"container_id":"c1","ifname":"net1","netns":"/run/netns/c1","host_ifname":"c1_0",` +
		`"namespace":"ns","pod":"web","uid":"u1","network":"lan","nad_key":"ns/lan","mac":"02:00:00:00:00:01","client_id":"00616263",` +
		`"ipam":{"type":"dhcp","release":"never"},"physical_network":"physnet","vlan":5,"mtu":1400,"vm":"db","discovered":` + lease + `,` +
		`"answered":true,"device":{"pci":"0000:3b:10.2","index":2},"watched":{"state":{"chooses":true,"phase":"open","lease":` + lease + `,` +
		`"opened":"2026-01-02T03:04:05Z","moves":["2026-01-02T03:04:05Z"],"published":{"state":"open"},"writes":["2026-01-02T03:04:05Z"],` +
		`"claim":{"pending":true},"noticed":{"DHCPServerBlocked":"2026-01-02T03:04:05Z"}}},"reported":true,"default_route":true,` +
		`"route_metric":100,"owing":true,"ipv6":{"mode":"slaac"},"external":{"plugin":"/opt/cni/bin/dhcp","config":{}}}`
	var a Attachment
	if err := json.Unmarshal([]byte(record), &a); err != nil {
		t.Fatal(err)
	}
	if got, err := json.Marshal(a); err != nil || string(got) != record {
		t.Errorf("error %v, got\n%s\nwant\n%s", err, got, record)
	}
}

func newStore(t *testing.T) *Store {
	t.Helper()
	records, err := Open(t.TempDir(), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return records
}

func TestHostInterfaceNames(t *testing.T) {
	records := newStore(t)
	for _, test := range []struct{ containerID, ifname, want string }{
		{"0123456789abcdef0123456789abcdef", "net1", "0123456789abc_0"},
		{"0123456789abcdef0123456789abcdef", "net2", "0123456789abc_1"},
		{"0123456789abcffffff", "net1", "0123456789abc_2"},
		{"short", "net1", "short_0"},
	} {
		a := &Add{Attachment: Attachment{ContainerID: test.containerID, IfName: test.ifname, OnNetwork: OnNetwork{NADKey: test.ifname}}}
		if _, err := records.Create(a); err != nil {
			t.Fatal(err)
		}
		if a.HostIfName != test.want {
			t.Errorf("%s %s: got %s, want %s", test.containerID, test.ifname, a.HostIfName, test.want)
		}
	}

	// An interface that comes and goes gets a name again only after many others.
	last := map[string]int{}
	for i := range maxHostIfNames + 9 {
		a := &Add{Attachment: Attachment{ContainerID: "plugged", IfName: "net1", OnNetwork: OnNetwork{NADKey: "net1"}}}
		_, err := records.Create(a)
		if err := errors.Join(err, records.Delete(a.Key())); err != nil {
			t.Fatal(err)
		}
		if before, again := last[a.HostIfName]; again && i-before < maxHostIfNames {
			t.Fatalf("%s is given again after %d others", a.HostIfName, i-before-1)
		}
		last[a.HostIfName] = i
	}
	if len(last) > maxHostIfNames+1 || len(records.hostIfNames) > maxHostIfNames {
		t.Errorf("%d names were given, and %d are kept", len(last), len(records.hostIfNames))
	}
}

func TestNewerSandboxTakesOver(t *testing.T) {
	records := newStore(t)
	add := func(containerID, pod string) (*Add, *Attachment) {
		t.Helper()
		a := &Add{Attachment: Attachment{ContainerID: containerID, IfName: "net1", Pod: pod, OnNetwork: OnNetwork{NADKey: "ns/lan"}}}
		older, err := records.Create(a)
		if err != nil {
			t.Fatal(err)
		}
		return a, older
	}
	first, older := add("c1", "web")
	if older != nil {
		t.Errorf("the first sandbox takes over from %v", older)
	}
	second, older := add("c2", "web")
	if older == nil || older.Key() != first.Key() {
		t.Errorf("the second sandbox takes over from %v", older)
	}
	third, older := add("c3", "web")
	if older == nil || older.Key() != second.Key() {
		t.Errorf("the third sandbox takes over from %v", older)
	}
	other, older := add("c4", "db")
	if older != nil {
		t.Errorf("another pod takes over from %v", older)
	}
	for a, want := range map[*Add]bool{first: true, second: true, third: false, other: false} {
		if got := records.IsLeaseInherited(a.Attachment); got != want {
			t.Errorf("the lease of %s is inherited: %v", a.Key(), got)
		}
	}
}

// TestKeysOfHotPlug checks the NAD keys of interfaces that are added to a running pod after others were removed.
func TestKeysOfHotPlug(t *testing.T) {
	records := newStore(t)
	for _, test := range []struct{ remove, ifname, wanted, want string }{
		{ifname: "net1", wanted: "ns/lan", want: "ns/lan"},
		{ifname: "net2", wanted: "ns/lan/1", want: "ns/lan/1"},
		// The pod's selection has lost its first element, so net2 is now first in it.
		{remove: "net1", ifname: "net3", wanted: "ns/lan/1", want: "ns/lan"},
		{ifname: "net4", wanted: "ns/lan/2", want: "ns/lan/2"},
		{ifname: "net5", wanted: "ns/lan", want: "ns/lan/3"},
		{ifname: "net6", wanted: "ns/wan", want: "ns/wan"},
	} {
		if test.remove != "" {
			if err := records.Delete(Key("c1", test.remove)); err != nil {
				t.Fatal(err)
			}
		}
		key := records.FreeNADKey("c1", test.ifname, test.wanted)
		if key != test.want {
			t.Errorf("%s: got %s, want %s", test.ifname, key, test.want)
		}
		a := &Add{Attachment: Attachment{ContainerID: "c1", IfName: test.ifname, Namespace: "ns", Pod: "web", OnNetwork: OnNetwork{NADKey: key}}}
		if _, err := records.Create(a); err != nil {
			t.Fatal(err)
		}
	}
	again := &Add{Attachment: Attachment{ContainerID: "c1", IfName: "net7", Namespace: "ns", Pod: "web", OnNetwork: OnNetwork{NADKey: "ns/lan"}}}
	if _, err := records.Create(again); err == nil || !strings.Contains(err.Error(), "net3") {
		t.Errorf("got error %v", err)
	}
}
