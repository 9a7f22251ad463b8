// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package scheduling

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
)

const (
	// pageSize is how many Leases a search reads at once, and maxCandidates how many of their nodes it challenges.
	pageSize      = 8
	maxCandidates = 3
)

// referenceNode is another node with which a silent node compares itself. It has what that node's Lease says about a resource.
type referenceNode struct {
	node string
	noderesource.Report
}

func referenceNodeOf(lease *coordinationv1.Lease, name corev1.ResourceName) referenceNode {
	return referenceNode{node: strings.TrimPrefix(lease.Name, noderesource.LeasePrefix), Report: noderesource.ReportsOf(lease)[name]}
}

func (w referenceNode) challenge() noderesource.Challenge {
	return noderesource.Challenge{Node: w.node, Proof: w.Proof}
}

func isConnected(r noderesource.Report) bool {
	return r.Withheld == "" || r.Withheld == noderesource.Full
}

// referenceNodes reads the Leases and Nodes of other nodes for all testers.
type referenceNodes struct {
	cfg    Config
	leases readings[*coordinationv1.LeaseList]
	nodes  readings[*corev1.NodeList]
}

// find returns a few ready nodes that claim to be answered. It reads a further page only if the previous one has none.
func (all *referenceNodes) find(ctx context.Context, name corev1.ResourceName, isWanted func(referenceNode) bool) (found []referenceNode, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	options := metav1.ListOptions{LabelSelector: noderesource.AnsweredLabel(name), Limit: pageSize}
	for {
		page, err := all.cfg.API.ListLeases(ctx, options)
		if err != nil {
			return nil, fmt.Errorf("list Leases: %w", err)
		}
		for _, i := range rand.Perm(len(page.Items)) {
			w := referenceNodeOf(&page.Items[i], name)
			if len(found) == maxCandidates || w.node == all.cfg.Node || w.Proof == 0 || !isWanted(w) {
				continue
			}
			node, err := all.readyNode(ctx, w.node)
			if err != nil {
				return nil, err
			}
			if node != nil {
				found = append(found, w)
			}
		}
		if len(found) > 0 || page.Continue == "" {
			return found, nil
		}
		options.Continue = page.Continue
	}
}

// read returns what a node's Lease said less than maxAge ago.
func (all *referenceNodes) read(ctx context.Context, node string, name corev1.ResourceName, maxAge time.Duration) (referenceNode, error) {
	list, err := all.leases.get(ctx, all.cfg.API.ListLeases, noderesource.LeasePrefix+node, maxAge)
	if err != nil || len(list.Items) == 0 {
		return referenceNode{}, err
	}
	return referenceNodeOf(&list.Items[0], name), nil
}

// isUsable reports whether a Node is ready, and its connection to the segment doesn't keep it from offering a resource.
func (all *referenceNodes) isUsable(ctx context.Context, nodeName string, name corev1.ResourceName) (bool, error) {
	node, err := all.readyNode(ctx, nodeName)
	if node == nil {
		return false, err
	}
	offer := noderesource.OfferOf(node, name)
	return offer.IsReported && (isConnected(offer.Report) || offer.Withheld == noderesource.DaemonNotReady), nil
}

// readyNode returns nil if a Node is gone or not ready.
func (all *referenceNodes) readyNode(ctx context.Context, name string) (*corev1.Node, error) {
	list, err := all.nodes.get(ctx, all.cfg.API.ListNodes, name, referenceInterval)
	if err != nil || len(list.Items) == 0 {
		return nil, err
	}
	for _, c := range list.Items[0].Status.Conditions {
		if c.Type == corev1.NodeReady && c.Status == corev1.ConditionTrue {
			return &list.Items[0], nil
		}
	}
	return nil, nil
}

// readings lets the testers of a failed uplink share their requests for single objects.
type readings[List any] struct {
	mu     sync.Mutex
	recent map[string]reading[List]
}

type reading[List any] struct {
	list  List
	began time.Time
}

// get returns a list that is younger than maxAge, and has the named object if that exists.
func (all *readings[List]) get(ctx context.Context, read func(context.Context, metav1.ListOptions) (List, error), name string, maxAge time.Duration) (List, error) {
	if r := all.recall(name); time.Since(r.began) < maxAge {
		return r.list, nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	began := time.Now()
	list, err := read(ctx, named(name))
	if err != nil {
		return list, fmt.Errorf("read %s: %w", name, err)
	}
	all.remember(name, reading[List]{list, began})
	return list, nil
}

func (all *readings[List]) recall(name string) reading[List] {
	all.mu.Lock()
	defer all.mu.Unlock()
	return all.recent[name]
}

func (all *readings[List]) remember(name string, r reading[List]) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.recent == nil {
		all.recent = map[string]reading[List]{}
	}
	maps.DeleteFunc(all.recent, func(_ string, old reading[List]) bool { return time.Since(old.began) > referenceInterval })
	all.recent[name] = r
}
