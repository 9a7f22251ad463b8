// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netdef

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/facts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plugintype"
)

// TestPortRecordChangesNoRank guards against a cycle: ranks decide which ports need a record, which would be written and
// removed without end.
func TestPortRecordChangesNoRank(t *testing.T) {
	in := input.New(facts.NewGraph(func(rowgroup.Key) {}), input.Options{PluginType: plugintype.OVNKubernetes})
	nets := New(in, nil)
	for o, from := range fixture.Objects(t, fixture.NAD) {
		in.SetNAD(o, from)
	}
	var p *input.Pod
	for _, from := range fixture.Objects(t, fixture.Pod("p1", "0a:00:00:00:00:01", "192.0.2.1/24")) {
		p = input.ParsePod(fixture.Typed[corev1.Pod](from), "")
	}
	n := in.Objects.NADs.Peek("ns/net")
	e := p.Entries[0]
	in.IndexEntry(p, e, +1)
	in.IndexRows(e.Key, nbrows.Summary{Present: true, Network: "net", MAC: e.MAC}, +1)
	before := nets.rankNAD(n, n.Settings(), true)

	in.IndexEntry(p, e, -1)
	e.Record = &nbrows.PortRecord{Plugin: plugintype.OVNKubernetes, PodUID: p.UID, Network: "net", Settings: n.Settings(), MAC: e.MAC}
	in.IndexEntry(p, e, +1)
	if !in.Rows.RecordedNetworks.Has("") {
		t.Fatal("the record doesn't count")
	}
	if after := nets.rankNAD(n, n.Settings(), true); after != before {
		t.Errorf("the rank has changed from %d to %d", before, after)
	}
}
