// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package offering

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
)

const (
	// pageSize is how many Nodes a search reads at once, and maxCandidates how many of them it challenges.
	pageSize      = 8
	maxCandidates = 3
	// These limit the searches of all segments together.
	searchesPerSecond = 0.5
	searchBurst       = 20
)

var errNoTurn = errors.New("the node has searched for too many witnesses")

// witness is what another Node says about a resource.
type witness struct {
	node string
	// isUsable says that the Node is ready, and that nothing but its port limit keeps it from offering the resource.
	isUsable bool
	noderesource.Report
}

func witnessOf(node *corev1.Node, name corev1.ResourceName) witness {
	offer := noderesource.OfferOf(node, name)
	isReady := slices.ContainsFunc(node.Status.Conditions, func(c corev1.NodeCondition) bool {
		return c.Type == corev1.NodeReady && c.Status == corev1.ConditionTrue
	})
	return witness{node: node.Name, isUsable: isReady && offer.IsReported && isConnected(offer.Report), Report: offer.Report}
}

func isConnected(r noderesource.Report) bool {
	return r.Withheld == "" || r.Withheld == noderesource.Full
}

func (w witness) isAnswered() bool { return w.isUsable && w.Proof != 0 }

func (w witness) challenge() noderesource.Challenge {
	return noderesource.Challenge{Node: w.node, Proof: w.Proof}
}

// witnesses reads other Nodes for all testers.
type witnesses struct {
	cfg      Config
	searches *rate.Limiter

	mu     sync.Mutex
	recent map[string]reading
}

// reading has one Node, or none if that doesn't exist.
type reading struct {
	nodes []corev1.Node
	began time.Time
}

func newWitnesses(cfg Config) *witnesses {
	return &witnesses{cfg: cfg, searches: rate.NewLimiter(searchesPerSecond, searchBurst), recent: map[string]reading{}}
}

// find returns a few nodes that claim to be answered. It reads a further page only if the previous one has none.
func (all *witnesses) find(ctx context.Context, name corev1.ResourceName, isWanted func(witness) bool) (found []witness, err error) {
	if !all.searches.Allow() {
		return nil, errNoTurn
	}
	options := metav1.ListOptions{LabelSelector: noderesource.AnsweredLabel(name), Limit: pageSize}
	for {
		page, err := all.list(ctx, options)
		if err != nil {
			return nil, err
		}
		for _, i := range rand.Perm(len(page.Items)) {
			if w := witnessOf(&page.Items[i], name); w.node != all.cfg.Node && w.isAnswered() && isWanted(w) {
				found = append(found, w)
			}
		}
		if len(found) > 0 || page.Continue == "" {
			return found[:min(len(found), maxCandidates)], nil
		}
		options.Continue = page.Continue
	}
}

// read returns what a Node said less than maxAge ago. The testers of a failed uplink share these requests.
func (all *witnesses) read(ctx context.Context, node string, name corev1.ResourceName, maxAge time.Duration) (witness, error) {
	r := all.recall(node)
	if time.Since(r.began) >= maxAge {
		began := time.Now()
		list, err := all.list(ctx, named(node))
		if err != nil {
			return witness{}, err
		}
		r = reading{nodes: list.Items, began: began}
		all.remember(node, r)
	}
	if len(r.nodes) == 0 {
		return witness{}, nil
	}
	return witnessOf(&r.nodes[0], name), nil
}

func (all *witnesses) recall(node string) reading {
	all.mu.Lock()
	defer all.mu.Unlock()
	return all.recent[node]
}

func (all *witnesses) remember(node string, r reading) {
	all.mu.Lock()
	defer all.mu.Unlock()
	maps.DeleteFunc(all.recent, func(_ string, old reading) bool { return time.Since(old.began) > witnessInterval })
	all.recent[node] = r
}

func (all *witnesses) list(ctx context.Context, options metav1.ListOptions) (*corev1.NodeList, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	list, err := all.cfg.API.ListNodes(ctx, options)
	if err != nil {
		return nil, fmt.Errorf("read Nodes: %w", err)
	}
	return list, nil
}
