// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/nodeaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
)

// PublishNodeAddresses implements cniserver.Config.PublishNodeAddresses. It watches the Node, since a kubelet that
// registers again creates it without the annotation.
func (c *Client) PublishNodeAddresses(ctx context.Context, node, value string) {
	named := fields.OneTermEqualSelector("metadata.name", node)
	nodes := c.follow("Node", &corev1.Node{}, cache.NewListWatchFromClient(c.typed.CoreV1().RESTClient(), "nodes", "", named))
	changed := make(chan struct{}, 1)
	use := dependency.From(ctx).Track(dependency.Node)
	defer use.Close()
	nodes.filled = func() {
		own, exists := nodes.object("", node).(*corev1.Node)
		c.ownNode.Store(own)
		if !exists {
			use.Report(fmt.Errorf("the Kubernetes API has no Node %q", node))
			return
		}
		use.Report(nil)
	}
	nodes.changed = func(_, _ string) {
		nodes.filled()
		select {
		case changed <- struct{}{}:
		default:
		}
	}
	var watching sync.WaitGroup
	defer watching.Wait()
	watching.Go(func() { _ = nodes.run(ctx) }) // it ends only with ctx
	isOutdated := func() bool {
		n, exists := nodes.object("", node).(*corev1.Node)
		return exists && n.Annotations[nodeaddr.Annotation] != value
	}
	for {
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
		for try := 0; isOutdated(); try++ {
			if err := c.annotateNode(ctx, node, nodeaddr.Annotation, value); err != nil && ctx.Err() == nil {
				c.log.Warn("can't publish the node's addresses, so pods may be able to take them; will retry", "node", node, "err", err)
			}
			if backoff.Sleep(ctx, backoff.Delay(time.Second, time.Minute, try)) != nil {
				return
			}
		}
	}
}

// KnownNode returns the Node that PublishNodeAddresses watches, or nil.
func (c *Client) KnownNode(string) *corev1.Node { return c.ownNode.Load() }

// annotateNode sets an annotation through the Node's status, which gives no access to its spec.
func (c *Client) annotateNode(ctx context.Context, node, annotation, value string) error {
	patch, _ := json.Marshal(map[string]any{"metadata": map[string]any{"annotations": map[string]string{annotation: value}}}) // strings can always be encoded
	return write(ctx, "write the Node", isOutage, func(ctx context.Context) error {
		_, err := c.typed.CoreV1().Nodes().Patch(ctx, node, types.MergePatchType, patch, metav1.PatchOptions{}, "status")
		return err
	})
}

// FollowNodes implements cniserver.Config.FollowNodes.
func (c *Client) FollowNodes(ctx context.Context, changed func(name string, node *corev1.Node), synced func()) error {
	nodes := c.follow("Node", &corev1.Node{}, cache.NewListWatchFromClient(c.typed.CoreV1().RESTClient(), "nodes", "", fields.Everything()))
	nodes.filled = synced
	nodes.changed = func(_, name string) {
		node, _ := nodes.object("", name).(*corev1.Node)
		changed(name, node)
	}
	return nodes.run(ctx)
}

// NodeEvent implements cniserver.Config.NodeEvent. Like the kubelet, it gives the node's name as its UID, by which
// "kubectl describe node" finds the Event.
func (c *Client) NodeEvent(ctx context.Context, node, eventType, reason, message string) error {
	event := c.newEvent(corev1.ObjectReference{APIVersion: "v1", Kind: "Node", Name: node, UID: types.UID(node)}, eventType, reason, message)
	if c.tooMany.Filter(event) {
		return nil
	}
	if _, err := c.typed.CoreV1().Events(metav1.NamespaceDefault).Create(ctx, event, metav1.CreateOptions{}); err != nil {
		return fmt.Errorf("create event %s on node %s: %w", reason, node, err)
	}
	return nil
}

func (c *Client) newEvent(on corev1.ObjectReference, eventType, reason, message string) *corev1.Event {
	now := metav1.Now()
	return &corev1.Event{
		ObjectMeta:     metav1.ObjectMeta{GenerateName: on.Name + "."},
		InvolvedObject: on,
		Type:           eventType,
		Reason:         reason,
		Message:        message,
		Source:         corev1.EventSource{Component: c.component},
		FirstTimestamp: now,
		LastTimestamp:  now,
		Count:          1,
	}
}
