// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guestlease

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/standing"
)

// allEvents adds the result that the golden text leaves out.
var allEvents = slices.Insert(slices.Clone(events), 10, result("ignored", watcher.RenewalEnded{Why: watcher.EndedBySilence}))

func TestPackageCommentHasTheTable(t *testing.T) {
	states, transitions := explore(afterADD(func(*dhcp.Lease) {}), allEvents)
	var table strings.Builder
	w := tabwriter.NewWriter(&table, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "event\t"+strings.Join(standingNames, "\t"))
	for _, e := range allEvents {
		cells := make([][]string, len(standingNames))
		for _, tr := range transitions {
			from, to := states[tr.from].standing(), states[tr.to].standing()
			name := standingNames[to]
			if from == to {
				name = "."
			}
			if tr.event == e.name && !slices.Contains(cells[from], name) {
				cells[from] = append(cells[from], name)
			}
		}
		row := e.name
		for _, names := range cells {
			slices.Sort(names)
			if len(names) == 0 {
				names = []string{"-"}
			}
			row += "\t" + strings.Join(names, "/")
		}
		fmt.Fprintln(w, row)
	}
	if err := w.Flush(); err != nil {
		t.Fatal(err)
	}
	want := "//\n"
	for line := range strings.Lines(table.String()) {
		want += "//\t" + line
	}
	want += "//\n"
	doc, err := os.ReadFile("doc.go")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(doc), want) {
		t.Errorf("doc.go needs this table:\n%s", want)
	}
}

// TestEntryHasTheNodesStanding compares the node's standing with that of the entry which it writes, in all reachable states.
// In every case, the entry of an open port omits a lapsed address for which the node will not ask again, as after a DECLINE.
func TestEntryHasTheNodesStanding(t *testing.T) {
	usual := afterADD(func(*dhcp.Lease) {})
	withVF := usual
	withVF.Unseen = true
	shortRenewal := event{"short renewal", true, func(m moment) moment {
		m = m.later()
		lease := m.grant()
		lease.Expires = m.now.Add(time.Minute)
		m = m.after(watcher.Renewed{Lease: lease})
		m.now = lease.Expires
		return m
	}}
	replacement := event{"replacement", false, func(m moment) moment { return m.after(Replaced{watcher.Probed{Lease: m.grant()}}) }}
	for name, test := range map[string]struct {
		first moment
		more  []event
		// differences are the pairs of the node's standing and the entry's that differ.
		differences []string
	}{
		"an ordinary lease":   {first: usual},
		"a short renewal":     {first: usual, more: []event{shortRenewal}},
		"a lease without end": {first: afterADD(func(l *dhcp.Lease) { l.Expires = time.Time{} })},
		// Without an identity, the entry says only whether the lease is in use.
		"a record without the guest's identity": {
			first:       afterADD(func(l *dhcp.Lease) { l.GuestIdentity = "" }),
			differences: []string{"None as Lapsed", "Rejected as Void"},
		},
		"a virtual function": {first: withVF, differences: []string{"Void as Unconfirmed"}},
		// The node's part of an entry shows an adopted address only by a bound port.
		"an adopted address": {
			first:       usual.after(watcher.Ack{Lease: usual.grant()}).after(watcher.Adopted{Has: true}),
			differences: []string{"GivenUp as Lapsed"},
		},
		"a lease in place of a declined one": {first: usual, more: []event{replacement}},
	} {
		states, _ := explore(test.first, slices.Concat(allEvents, test.more))
		var got []string
		for _, m := range states {
			node, entry := m.standing(), standing.OfEntry(m.now, m.entry())
			// Other packages ask the standing in place of these flags.
			if node.IsVoid() != m.Void || node.IsTaken() != (m.Confirmed && m.Lease.Addr.IsValid()) {
				t.Errorf("%s: the state %q has the standing %s", name, m, standingNames[node])
			}
			isForgotten := node.HasLapsed() && m.Renewal.LapsedIdentity == "" && entry == standing.None
			if node == entry || isForgotten {
				continue
			}
			pair := standingNames[node] + " as " + standingNames[entry]
			if !slices.Contains(got, pair) {
				t.Logf("%s: %s, as in the state %q", name, pair, m)
				got = append(got, pair)
			}
		}
		slices.Sort(got)
		if diff := cmp.Diff(test.differences, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
