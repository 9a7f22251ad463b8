// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/status"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestStatusShowsPortSecurity compares what status reads in an entry with the row that the controller derives from it.
func TestStatusShowsPortSecurity(t *testing.T) {
	var pods []string
	for _, labels := range []string{"", "vm.kubevirt.io/name: vm"} {
		for _, addresses := range []string{"", `"10.1.0.8/24"`, `"10.1.0.7/24"`} {
			for _, dhcp := range []string{"", `"broadcast":true`, `"state":"open"`, `"state":"bound"`, `"state":"lost"`} {
				pods = append(pods, strings.NewReplacer("LABELS", labels, "ADDRESSES", addresses, "DHCP", dhcp).Replace(`
kind: Pod
metadata:
  {namespace: ns, name: p2, uid: uid-p2, labels: {LABELS}, annotations: {`+podnet.Annotation+`:
    '{"ns/net":{"mac_address":"0a:00:00:00:00:02","ip_addresses":[ADDRESSES],"ipam_mode":"dhcp","dhcp":{DHCP}}}'}}
spec: {nodeName: node1}`))
			}
		}
	}
	for _, pod := range pods {
		(&bench{configure: withAnnotations}).run(t, func(b *bench) {
			b.change(pod)
			time.Sleep(time.Minute)
			synctest.Wait()
			shown := status.Of(b.m.Pod("ns", "p2"), func(string) bool { return true }, status.Problems{})[0]
			ports := b.db.All().Ports
			row := ports[slices.IndexFunc(ports, func(p nbdb.Port) bool { return p.Name == shown.Port })]
			want := map[string]string{status.SecurityOpen: "0.0.0.0/0", status.SecurityDHCP: "0.0.0.0", status.SecurityAddress: "10.1.0.8"}
			if strings.Fields(row.PortSecurity[0])[1] != want[shown.PortSecurity] {
				t.Errorf("status shows %s, but the port has %q:%s", shown.PortSecurity, row.PortSecurity, pod)
			}
		}, fixture.NAD, fixture.Pod("p1", "0a:00:00:00:00:01", "10.1.0.7/24"))
	}
}
