// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package directory

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"path/filepath"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/nodeaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
)

// nodeAddressesPrefix, followed by a node's name, names the file that takes the place of the Node's annotation with its
// addresses. A daemon can't create a Node for that: once there is one, the nodes without one count as deleted.
const nodeAddressesPrefix = ".node-addresses."

// republishInterval is how long a node's file may be missing or wrong.
const republishInterval = 30 * time.Second

// PublishNodeAddresses implements cniserver.Config.PublishNodeAddresses.
func (d *Dir) PublishNodeAddresses(ctx context.Context, node, value string) {
	path := filepath.Join(d.path, nodeAddressesPrefix+node)
	for {
		if old, _ := readText(path); string(old) != value { // an unreadable file is replaced, too
			if err := replaceFile(path, []byte(value), 0o644); err != nil {
				d.log.Warn("can't publish the node's addresses, so pods may be able to take them; will retry", "node", node, "err", err)
			}
		}
		if backoff.Sleep(ctx, republishInterval) != nil {
			return
		}
	}
}

// NodeAddresses returns what a node's daemon has published, as it was last read.
func (d *Dir) NodeAddresses(node string) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.nodeAddresses[node]
}

// readNodeAddresses reads a file if it holds a node's addresses. The caller holds d.mu.
func (d *Dir) readNodeAddresses(name string) {
	node, ok := strings.CutPrefix(name, nodeAddressesPrefix)
	if !ok {
		return
	}
	text, err := readText(filepath.Join(d.path, name))
	if err != nil && !errors.Is(err, fs.ErrNotExist) || string(text) == d.nodeAddresses[node] {
		return // after an error, the next scan may succeed
	}
	d.nodeAddresses[node] = string(text)
	if len(text) == 0 {
		delete(d.nodeAddresses, node)
	}
	d.note(Key{"Node", "", node})
}

// FollowNodes implements cniserver.Config.FollowNodes.
func (d *Dir) FollowNodes(ctx context.Context, changed func(name string, node *corev1.Node), synced func()) error {
	own, err := Open(d.path, slog.New(slog.DiscardHandler)) // a Dir reports each change to one watch only
	if err != nil {
		return err
	}
	return own.watch(ctx, func(kind, _, name string) {
		if kind != "Node" {
			return
		}
		node := own.Node(name)
		if published := own.NodeAddresses(name); published != "" {
			node = cmp.Or(node.DeepCopy(), &corev1.Node{})
			metav1.SetMetaDataAnnotation(&node.ObjectMeta, nodeaddr.Annotation, published)
		}
		changed(name, node)
	}, synced)
}
