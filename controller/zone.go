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
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
)

// zoneCheck finds out whether the controller's zone has no node. Its name is then most likely
// wrong, and all pods would seem to have left it. So the controller changes no existing rows.
type zoneCheck struct {
	name  string            // "" without zones
	nodes map[string]string // the chassis of each
	empty atomic.Bool       // as of the last update
	use   *dependency.Use

	chassis    sets.Set[string] // the names and host names in the southbound database; nil until they are known
	chassisUse *dependency.Use
}

func newZoneCheck(name string, list *dependency.List) *zoneCheck {
	z := &zoneCheck{name: name, nodes: map[string]string{}, use: list.Track(dependency.Node), chassisUse: list.Track(dependency.Chassis)}
	// Readiness must not wait for these results, because only the leader of a zone gets any.
	z.use.Forget()
	z.chassisUse.Forget()
	return z
}

// setNode records a node; nil means that it is gone.
func (z *zoneCheck) setNode(name string, n *corev1.Node) {
	if input.InZone(n, z.name) {
		z.nodes[name] = input.ChassisOf(n)
		return
	}
	delete(z.nodes, name)
}

// update reports, and logs, whether the zone has become empty or is no longer so.
func (z *zoneCheck) update(log *slog.Logger) (changed bool) {
	empty := z.name != "" && len(z.nodes) == 0
	wasEmpty := z.empty.Swap(empty)
	if z.name != "" {
		z.use.Report(z.err())
	}
	z.checkChassis()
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

// setChassis records the names of all chassis, by their host names.
func (z *zoneCheck) setChassis(byHost map[string][]string) {
	z.chassis = sets.KeySet(byHost)
	for _, names := range byHost {
		z.chassis.Insert(names...)
	}
	z.checkChassis()
}

func (z *zoneCheck) lacksChassis(name string) bool { return z.chassis != nil && !z.chassis.Has(name) }

// checkChassis reports an error if no node of the zone has its chassis. One of several must not make their controller unready.
func (z *zoneCheck) checkChassis() {
	if z.name == "" || z.chassis == nil || len(z.nodes) == 0 {
		z.chassisUse.Forget()
		return
	}
	var missing string
	for _, name := range z.nodes {
		if z.chassis.Has(name) {
			z.chassisUse.Report(nil)
			return
		}
		missing = max(missing, name)
	}
	z.chassisUse.Report(fmt.Errorf("the southbound database has no chassis %q", missing))
}
