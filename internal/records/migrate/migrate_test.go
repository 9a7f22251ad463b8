// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package migrate

import (
	"net/netip"
	"slices"
	"testing"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/recording"
)

const resource corev1.ResourceName = noderesource.Prefix + "physnet.untagged"

func recordedTestsLease(t *testing.T, format int, node string) *coordinationv1.Lease {
	t.Helper()
	leases := recording.Values[*coordinationv1.Lease](t, format, "api/Lease")
	i := slices.IndexFunc(leases, func(l *coordinationv1.Lease) bool { return l.Name == noderesource.LeasePrefix+node })
	if i < 0 {
		t.Fatalf("format %d has no Lease of node %s", format, node)
	}
	return leases[i]
}

// TestNodeOfFormat7OutdatesLease has a Node of format 7 beside the Lease that format 8 has left before a rollback.
func TestNodeOfFormat7OutdatesLease(t *testing.T) {
	for _, node := range recording.Values[*corev1.Node](t, 7, "api/Node") {
		lease := recordedTestsLease(t, 8, node.Name)
		tests := noderesource.ReportsOf(lease)
		stale := tests[resource]
		stale.Peer.Addr = netip.MustParseAddr("192.0.2.99")
		tests[resource] = stale
		lease.Annotations[noderesource.Annotation] = tests.Format()

		got := noderesource.Restore(node, TestsLease(node, lease))[resource]
		if want := noderesource.ReportsOf(node)[resource].Peer; got.Peer != want || !want.Addr.IsValid() || got.Proof != stale.Proof {
			t.Errorf("node %s has the report %+v, want the Node's peer %v and the Lease's proof %d", node.Name, got, want, stale.Proof)
		}
		if lease.Annotations[noderesource.Annotation] != tests.Format() {
			t.Errorf("the Lease of node %s was modified", node.Name)
		}
		if TestsLease(node, nil) != nil {
			t.Errorf("node %s has got a Lease", node.Name)
		}
	}
}

func TestLaterLeasesAreUnchanged(t *testing.T) {
	for format := 8; format <= recording.Latest; format++ {
		for _, node := range recording.Values[*corev1.Node](t, format, "api/Node") {
			if lease := recordedTestsLease(t, format, node.Name); TestsLease(node, lease) != lease {
				t.Errorf("format %d: the Lease of node %s has changed", format, node.Name)
			}
		}
	}
}
