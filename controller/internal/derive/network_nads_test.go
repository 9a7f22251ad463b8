// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// collidingNADs returns a State with the NADs ns/x-y and ns/x.y, of which the second has an attached pod with a port.
func collidingNADs(t *testing.T) (*State, source, rowgroup.Key) {
	nad := func(name string) string {
		return strings.NewReplacer("name: net", "name: "+name, "ns/net", "ns/"+name).Replace(fixture.NAD)
	}
	m := source{}
	m.set(t, nad("x-y"))
	m.set(t, nad("x.y"))
	m.set(t, strings.Replace(fixture.Pod("p1", mac1, "192.0.2.1/24"), "ns/net", "ns/x.y", 1))
	st := load(m, DefaultPluginType, "")
	port := rowgroup.Port("ns/x.y", "ns", "p1")
	st.RecordWrite(port, st.desiredRows(port).Rows)
	return st, m, port
}

func TestPortsKeepNamesOfTheirNAD(t *testing.T) {
	st, _, port := collidingNADs(t)
	st.SetNAD(object.NAD("ns/x.y"), nil)
	st.DeriveDue(map[rowgroup.Key]bool{})
	if st.Serves("ns/x-y") {
		t.Error("the other NAD is served while the port exists")
	}
	st.RecordWrite(port, nbdb.Rows{})
	st.DeriveDue(map[rowgroup.Key]bool{})
	if !st.Serves("ns/x-y") {
		t.Error("the other NAD isn't served after the port is gone")
	}
}

// TestPortRecordChangesNoRank guards against a cycle: ranks decide which ports need a record, which would be written and
// removed without end.
func TestPortRecordChangesNoRank(t *testing.T) {
	st, m, port := collidingNADs(t)
	n := st.objects.nads.Peek("ns/x.y")
	before := st.networks.rankNAD(n, n.settings(), true)
	p, e, _ := st.objects.annotationEntryOf(port)
	edit := RecordEdit{nadKey: n.name, record: st.records.recordFor(port, p, e, st.rows.Peek(port))}
	annotation, err := edit.Apply(p.annotation)
	if err != nil {
		t.Fatal(err)
	}
	recorded := m.pod("ns", "p1")
	recorded.Annotations[podnet.Annotation] = annotation
	st.SetPod(object.Pod("ns/p1"), recorded)
	if after := st.networks.rankNAD(n, n.settings(), true); after != before {
		t.Errorf("the rank has changed from %d to %d", before, after)
	}
}
