// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package hostaddr publishes the MAC and IP addresses that the node itself has on the site's networks, so that the
// controllers give them to no workload.
package hostaddr

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/nodeaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
)

// readInterval is the time between two readings of the node's interfaces. Notifications would cost more, since each pod
// causes several.
const readInterval = 5 * time.Second

// Publisher keeps the published addresses of a node current.
type Publisher struct {
	Node   string
	Switch *vswitch.Switch
	// Publish is cniserver.Config.PublishNodeAddresses.
	Publish func(ctx context.Context, node, value string)
	Log     *slog.Logger
}

// Run publishes the node's addresses, and each change of them, until ctx ends.
func (p Publisher) Run(ctx context.Context) error {
	value := p.awaitChange(ctx, "")
	for ctx.Err() == nil {
		value = p.publishUntilChange(ctx, value)
	}
	return ctx.Err()
}

func (p Publisher) publishUntilChange(ctx context.Context, value string) (next string) {
	var publishing sync.WaitGroup
	defer publishing.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	publishing.Go(func() { p.Publish(ctx, p.Node, value) })
	return p.awaitChange(ctx, value)
}

// awaitChange returns the value to publish once it differs from old, or old when ctx ends.
func (p Publisher) awaitChange(ctx context.Context, old string) string {
	for {
		value, err := p.read(ctx)
		if err == nil && value != old {
			return value
		}
		if err != nil && ctx.Err() == nil {
			p.Log.Warn("can't read the node's own addresses; will retry", "err", err)
		}
		if backoff.Sleep(ctx, readInterval) != nil {
			return old
		}
	}
}

func (p Publisher) read(ctx context.Context) (string, error) {
	inventory, err := p.Switch.Inventory(ctx)
	if err != nil {
		return "", err
	}
	h, err := readHost(inventory.Placements())
	if err != nil {
		return "", err
	}
	return nodeaddr.Format(h.interfaces()), nil
}
