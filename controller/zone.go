// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"fmt"
	"log/slog"
	"sync/atomic"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/dependency"
)

// zoneCheck finds out whether the controller's zone has no node. Its name is then most likely
// wrong, and all pods would seem to have left it. So the controller changes no existing rows.
type zoneCheck struct {
	name  string // "" without zones
	nodes sets.Set[string]
	empty atomic.Bool // as of the last update
	use   *dependency.Use
}

// setNode records a node; nil means that it is gone.
func (z *zoneCheck) setNode(name string, n *corev1.Node) {
	if input.InZone(n, z.name) {
		z.nodes.Insert(name)
		return
	}
	z.nodes.Delete(name)
}

// update reports, and logs, whether the zone has become empty or is no longer so.
func (z *zoneCheck) update(log *slog.Logger) (changed bool) {
	empty := z.name != "" && z.nodes.Len() == 0
	wasEmpty := z.empty.Swap(empty)
	if z.name != "" {
		z.use.Report(z.err())
	}
	if wasEmpty == empty {
		return false
	}
	if empty {
		log.Error("the zone has no node", "zone", z.name, "err", z.err())
	} else {
		log.Info("the zone has a node now", "zone", z.name)
	}
	return true
}

// err returns an error while the zone has no node. It is safe for concurrent use.
func (z *zoneCheck) err() error {
	if !z.empty.Load() {
		return nil
	}
	return fmt.Errorf("zone %q has no node, so the controller changes no existing rows: a node is in the zone that its annotation %s names, or else in %q and in the zone of its own name",
		z.name, input.NodeZoneAnnotation, input.DefaultZone)
}
