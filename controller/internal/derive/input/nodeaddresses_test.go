// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package input

import (
	"fmt"
	"maps"
	"net/netip"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/facts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/nodeaddr"
)

func TestChangedNodeMakesOnlyItsCompetitorsDue(t *testing.T) {
	in := New(facts.NewGraph(func(rowgroup.Key) {}), Options{})
	port := func(i byte) rowgroup.Key { return rowgroup.Port("ns/net", "ns", fmt.Sprint("p", i)) }
	node := &corev1.Node{Status: corev1.NodeStatus{Addresses: []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: "192.0.2.7"}}}}
	for _, want := range []map[rowgroup.Key]bool{{port(7): true}, {}} { // the node joins, and then has a heartbeat
		for i := range byte(40) {
			in.Derivations.Run(port(i), func() {
				_ = in.NodeAddrs.CheckIP(nbrows.VLAN{}, netip.AddrFrom4([4]byte{192, 0, 2, i}), nodeaddr.Likely)
			})
		}
		in.Derivations.TakeDue()
		node.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue, LastHeartbeatTime: metav1.Now()}}
		if err := in.NodeAddrs.Set("n1", nodeaddr.EvidenceIn(node)); err != nil {
			t.Fatal(err)
		}
		if due := in.Derivations.TakeDue(); !maps.Equal(due, want) {
			t.Errorf("%v are due, want %v", due, want)
		}
	}
}
