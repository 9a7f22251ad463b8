// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package nbdb

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/nb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// randomRows returns rows that a group may want. The server refuses some of them.
func randomRows(r *rand.Rand) Rows {
	some := func(of ...string) string { return of[r.IntN(len(of))] }
	number := func(of ...int) int { return of[r.IntN(len(of))] }
	members := func(of ...string) *Members {
		m := NewMembers()
		for _, e := range of {
			if r.IntN(2) == 0 {
				m.Add(e)
			}
		}
		return m
	}
	direction := func() string { return some("from-lport", "to-lport", "to-lport", "") }
	id := func(of ...string) map[string]string {
		return map[string]string{IDKey: some(of...), "x": some("1", "2")}
	}
	var rows Rows
	switch r.IntN(7) {
	case 0:
		rows.Switches = []Switch{{Name: some("s1", "s2"), ExternalIDs: map[string]string{NetworkKey: some("n1", "n1", "n2")}}}
	case 1, 2:
		enabled := r.IntN(2) == 0
		rows.Ports = []Port{{
			Name: some("p1", "p2", "p3"), Switch: some("s1", "s2"), Type: some("", "localnet"), TagRequest: number(0, 7, 7, 4096),
			Addresses: []string{some("unknown", "router")}, Enabled: []*bool{nil, &enabled}[r.IntN(2)],
			Options: map[string]string{"o": some("1", "2")}, ExternalIDs: map[string]string{NetworkKey: some("n1", "n2")},
		}}
	case 3:
		rows.PortGroups = []PortGroup{{Name: some("g1", "g2"), ExternalIDs: id("g"), Ports: members("p1", "p2", "p3", "p4")}}
	case 4:
		rows.AddressSets = []AddressSet{{Name: some("a1", "a2"), ExternalIDs: id("a"), Addresses: members("192.0.2.1", "192.0.2.2")}}
	case 5:
		rows.Routers = []Router{{Name: "r1", Options: map[string]string{"o": some("1", "2")}}}
		rows.RouterPorts = []RouterPort{{Name: some("rp1", "rp2"), Router: "r1", MAC: some("0a:00:00:00:00:01", ""), Networks: []string{"0.0.0.1/0"}}}
		rows.RouterPolicies = []RouterPolicy{{Router: "r1", Priority: number(1, 40000), Match: "1", Action: some("drop", "drop", "x"), ExternalIDs: id("p1", "p2")}}
	}
	for range r.IntN(3) {
		rows.ACLs = append(rows.ACLs, ACL{
			On: some("s1", "s2", "g1", "g2"), Name: some("", "n", "n", fmt.Sprintf("%064d", 0)), Direction: direction(),
			Priority: number(1, 2, 2, 32768), Match: "ip", Action: some("drop", "allow"), ExternalIDs: id("1", "2", "3"),
		})
	}
	if r.IntN(3) == 0 {
		rows.QoS = []QoS{{
			Switch: some("s1", "s2"), Direction: direction(), Priority: 1, Match: "ip", Action: map[string]int{"dscp": number(1, 2, 2, 64)},
			Bandwidth: map[string]int{some("rate", "rate", "x"): number(10, 10, 0)}, ExternalIDs: id("q1", "q2"),
		}}
	}
	for i := range rows.ACLs {
		if acl := &rows.ACLs[i]; r.IntN(3) == 0 {
			acl.Log, acl.Severity, acl.Meter = true, some("", "alert", "info", "loud"), some("", "m1")
		}
	}
	if r.IntN(4) == 0 {
		meter := some("m1", "m2", "m3")
		rows.Meters = []Meter{{Name: meter, Unit: some("pktps", "pktps", "kbps", "x"), Fair: r.IntN(2) == 0}}
		for _, band := range []string{"b1", "b2"}[:number(0, 1, 1, 2)] {
			rows.MeterBands = append(rows.MeterBands, MeterBand{
				Meter: meter, Action: "drop", Rate: number(0, 20, 20, 1<<31-1), BurstSize: number(0, 5), ExternalIDs: id(meter + band),
			})
		}
	}
	return rows
}

// TestFakeMatchesOVSDBServer checks that a Fake and a real database have the same rows after the same random changes. They differ
// if a transaction removes a port and changes an ACL of its port group, but not the group's ports: ovsdb-server 3.1
// then leaves the port in the group. That doesn't happen with these seeds.
func TestFakeMatchesOVSDBServer(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	onEachConnection(t, testFakeMatchesOVSDBServer)
}

func testFakeMatchesOVSDBServer(t *testing.T, via connectionKind) {
	s, f := session(t, startServer(t, via)), &Fake{}
	keys := []string{"a", "b", "c", "d", "e", "f"}
	recompute := regexp.MustCompile("(?m)^.*" + recomputeKey + ".*\n")
	dump := func(rows fmt.Stringer) string { return recompute.ReplaceAllString(rows.String(), "") }
	refused, made, metered := 0, 0, 0
	for seed := range uint64(1000) {
		var real, fake []Change
		r := rand.New(rand.NewPCG(seed, 0))
		for _, i := range r.Perm(len(keys))[:1+r.IntN(2)] {
			key, rows := keys[i], r.Uint64()
			want := func() Rows { return randomRows(rand.New(rand.NewPCG(rows, 0))) }
			c, err := Diff(key, s.Rows(key, want()), want())
			cf, errFake := Diff(key, f.Rows(key, want()), want())
			if fmt.Sprint(err) != fmt.Sprint(errFake) || err == nil && dump(c) != dump(cf) {
				t.Fatalf("%d: real error %v, change\n%s\nfake error %v, change\n%s", seed, err, c, errFake, cf)
			}
			if err == nil {
				real, fake = append(real, c), append(fake, cf)
			}
		}
		err, errFake := s.Apply(t.Context(), real...), f.Apply(t.Context(), fake...)
		if errors.Is(err, ErrRefused) != errors.Is(errFake, ErrRefused) || (err == nil) != (errFake == nil) {
			t.Fatalf("%d: real error %v\nfake error %v\n%s", seed, err, errFake, real)
		}
		if err != nil {
			refused++
		} else if len(real) > 0 {
			made++
			if slices.ContainsFunc(real, func(c Change) bool { return c.touches(nb.MeterBandTable) }) {
				metered++
			}
		}
		// The server may send the consequences of a change later, but before its next answer.
		catchUp(t, s)
		for _, key := range keys {
			if d := cmp.Diff(dump(s.Rows(key, Rows{})), dump(f.Rows(key, Rows{}))); d != "" {
				t.Fatalf("%d: rows of %s (-real +fake):\n%s\nafter\n%s", seed, key, d, real)
			}
		}
	}
	if refused < 100 || made < 100 || metered < 10 {
		t.Errorf("%d changes refused, %d made, %d of them to meters: that compares little", refused, made, metered)
	}
	t.Logf("%d changes refused, %d made, %d of them to meters", refused, made, metered)
}
