// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netcheck

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
)

// TestAskLargeCluster has 500 nodes, of which the first lacks the VLAN, one hangs, and one misses the first reply.
func TestAskLargeCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newNetwork(t, localnetConfig)
		answers := map[string]*evidence.Node{}
		nodes := healthyNodes(network, 500)
		for i, node := range nodes {
			answers[node.Name] = node.Answer
			nodes[i].Answer = nil
		}
		var mu sync.Mutex
		var running, most, withoutOffer int
		var progress []string
		asked := map[string]int{}
		clients := map[int]int{}
		// track counts a question that begins (1) or ends (-1), and returns how often its node has been asked.
		track := func(node string, q evidence.Question, n int) int {
			mu.Lock()
			defer mu.Unlock()
			running += n
			most = max(most, running)
			clients[q.Network.Client] += n
			if clients[q.Network.Client] > 1 || len(clients) > 16 {
				t.Errorf("%s asks as client %d, of these: %v", node, q.Network.Client, clients)
			}
			asked[node] += max(n, 0)
			if n > 0 && !q.Network.Offered.IsValid() {
				withoutOffer++
			}
			return asked[node]
		}
		Ask(t.Context(), network, nodes, Asker{
			Parallel: 16,
			Timeout:  15 * time.Second,
			Progress: func(line string) { progress = append(progress, line) },
			Ask: func(ctx context.Context, node Node, q evidence.Question) (*evidence.Node, error) {
				times := track(node.Name, q, 1)
				defer track(node.Name, q, -1)
				if node.Name == "node77" {
					<-ctx.Done()
					return nil, ctx.Err()
				}
				time.Sleep(time.Second)
				answer := *answers[node.Name]
				if node.Name == "node1" || node.Name == "node200" && times == 1 {
					noServer(&answer)
				}
				return &answer, nil
			},
		})
		if most != 16 || withoutOffer != 5 {
			t.Errorf("%d nodes were asked at a time and %d without an offered address, want 16, and 3 at the start and 2 in the second attempt", most, withoutOffer)
		}
		if asked["node1"] != 2 || asked["node2"] != 1 || asked["node77"] != 1 {
			t.Errorf("node1, node2 and node77 were asked %d, %d and %d times, want 2, 1 and 1", asked["node1"], asked["node2"], asked["node77"])
		}
		text := Diagnose(network, nodes).Text(true, 160)
		for _, want := range []string{"DHCP server on node1\n", "node daemon on node77\n", "timed out after 15s", "498 ok, 2 failed"} {
			if !strings.Contains(text, want) {
				t.Errorf("want %q:\n%s", want, text)
			}
		}
		counts := slices.ContainsFunc(progress, func(line string) bool { return strings.HasSuffix(line, " of 500 nodes") })
		if !counts || len(progress) > 25 {
			t.Errorf("progress: %q", progress)
		}
	})
}

// TestQuestionsOnLayer2 checks that only gateway nodes send on the VLAN, and only nodes with a port through the router.
func TestQuestionsOnLayer2(t *testing.T) {
	network := newNetwork(t, layer2Config)
	for node, want := range map[string]struct {
		vlan       int
		noNodePort bool
	}{"node2": {310, false}, "node3": {0, false}, "node4": {0, true}} {
		q := network.QuestionFor(node)
		if q.VLAN != want.vlan || (q.PhysicalNetwork != "") != (want.vlan != 0) || q.Network.NoNodePort != want.noNodePort || q.Check() != nil {
			t.Errorf("%s is asked %+v, %+v: %v", node, q, q.Network, q.Check())
		}
	}
}

// TestAskServerThatPingsEachTime has a server like ISC dhcpd, which makes no offer to a node that asks for an address
// that the server is pinging.
func TestAskServerThatPingsEachTime(t *testing.T) {
	for name, refusal := range map[string][]evidence.Server{"authoritative": {{Address: gateway}}, "silent": nil} {
		network := newNetwork(t, localnetConfig)
		nodes := healthyNodes(network, 40)
		Ask(t.Context(), network, nodes, Asker{
			Parallel: 4,
			Timeout:  time.Minute,
			Progress: func(string) {},
			Ask: func(_ context.Context, node Node, q evidence.Question) (*evidence.Node, error) {
				answer := *node.Answer
				answer.Servers.Servers = []evidence.Server{offer("10.1.9.2", "10.1.0.77/24")}
				if q.Network.Offered.IsValid() {
					answer.Servers.Servers = refusal
				}
				return &answer, nil
			},
		})
		if text := Diagnose(network, nodes).Text(true, 160); !strings.HasSuffix(text, "40 nodes: 40 ok\n") {
			t.Errorf("%s:\n%s", name, text)
		}
	}
}
