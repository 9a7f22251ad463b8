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
)

// collidingNADs returns a State with the NADs ns/x-y and ns/x.y, of which the second has an attached pod with a port.
func collidingNADs(t *testing.T) (*State, rowgroup.Key) {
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
	return st, port
}

func TestPortsKeepNamesOfTheirNAD(t *testing.T) {
	st, port := collidingNADs(t)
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
