// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package directory

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"strings"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/backoff"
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
