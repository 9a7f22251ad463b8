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

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/tracesocket"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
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

func TestSilentControllerIsNotAskedAgain(t *testing.T) {
	for earlier, want := range map[error]int32{nil: 1, context.DeadlineExceeded: 0} {
		socket := filepath.Join(t.TempDir(), "s")
		listener, err := net.Listen("unix", socket)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { listener.Close() })
		var questions atomic.Int32
		go http.Serve(listener, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { questions.Add(1) }))
		e := evidence.Evidence{Subject: &corev1.Pod{}, Node: &evidence.Node{Drops: make([]evidence.Drop, 1)}, ControllerError: earlier}
		e.Node.Drops[0].Request = &podnet.Static{}
		reviewGrants(t.Context(), daemons{controllerSocket: socket}, e)
		if got := questions.Load(); got != want {
			t.Errorf("after the error %v: got %d questions, want %d", earlier, got, want)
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
