// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package status

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestStationsHaveALineEach(t *testing.T) {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	addr := netip.MustParsePrefix("192.0.2.50/24")
	e := podnet.Entry{
		Stations: []podnet.Station{
			{MAC: "02:00:00:00:00:01", State: podnet.StateBound, Addr: addr, Expires: now.Add(time.Hour)},
			{MAC: "02:00:00:00:00:02", State: podnet.StateBound, Addr: addr},
			{MAC: "02:00:00:00:00:03", State: podnet.StateOpen},
			{MAC: "02:00:00:00:00:04", State: podnet.StateOpen},
		},
		Admission: &podnet.Admission{
			Admitted:    []string{"02:00:00:00:00:01", "02:00:00:00:00:02", "02:00:00:00:00:03"},
			Conflicting: []string{"02:00:00:00:00:02"},
		},
	}
	var out strings.Builder
	printer := &table{w: &out, now: func() time.Time { return now }}
	if err := printer.Print([]Attachment{{Namespace: "ns", Pod: "vm", Network: "ns/lan", Stations: stationsOf(e, portaddr.Allowed(e, true, nil))}}); err != nil {
		t.Fatal(err)
	}
	var got []string
	for line := range strings.Lines(out.String()) {
		got = append(got, strings.Join(strings.Fields(line)[3:], " "))
	}
	want := []string{
		"ns/lan+station 02:00:00:00:00:01 192.0.2.50/24 bound 1h0m0s address -",
		"ns/lan+station 02:00:00:00:00:02 192.0.2.50/24 bound never dhcp -",
		"ns/lan+station 02:00:00:00:00:03 - pending - open -",
		"ns/lan+station 02:00:00:00:00:04 - pending - disabled -",
	}
	if !slices.Equal(got[2:], want) {
		t.Errorf("got the table\n%s", out.String())
	}
}
