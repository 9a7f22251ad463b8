// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/tracesocket"
)

func TestWorkingNodeNeedsALastingDifference(t *testing.T) {
	for name, c := range map[string]struct {
		ownReplies, otherReplies int32
		want                     string
	}{
		"the node is cut off":          {0, 9, "other"},
		"the gateway has returned":     {9, 9, ""},
		"the gateway returned briefly": {0, 1, ""},
	} {
		d := daemons{nodeSocket: serveNode(t, "own", c.ownReplies) + "," + serveNode(t, "other", c.otherReplies)}
		var e evidence.Evidence
		e.Namespace, e.NADKey, e.PhysicalNetwork = "default", "default/lan", "physnet"
		e.Node = &evidence.Node{Name: "own", Reachability: &evidence.Reachability{Silent: true, Peer: netip.MustParseAddr("192.0.2.1")}}
		if got := findWorkingNode(t.Context(), d, e); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// serveNode returns the socket of a node daemon whose first probes get a reply.
func serveNode(t *testing.T, name string, replies int32) string {
	socket := filepath.Join(t.TempDir(), "s")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	var probes atomic.Int32
	go http.Serve(listener, tracesocket.Handler(func(_ context.Context, q evidence.Question) evidence.Node {
		answer := evidence.Node{Name: name}
		if q.Network != nil && probes.Add(1) <= replies {
			answer.Network = &evidence.NodeNetwork{Neighbors: []netip.Addr{q.Network.Neighbor}}
		}
		return answer
	}))
	return socket
}
