// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/netsettings"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/seed"
)

// TestZonesForgetTheirHistory plays generated histories of NAD edits, pods and stopped controllers, with a zone on each node. No edit
// may take a running pod's address or router. In the end, each zone must have the rows and problems that a new controller with an
// empty database would reach from the same objects, and all zones must serve the same NADs with the same settings.
func TestZonesForgetTheirHistory(t *testing.T) {
	toShrink := 3 // Shrinking plays a history many times.
	seed.Each(t, 150, func(t *testing.T, seed uint64) {
		h := generateHistory(seed)
		found := h.play(t)
		if found.property == "" {
			return
		}
		if toShrink > 0 {
			toShrink--
			h, found = h.shrink(t, found)
		}
		t.Errorf("%s\n%s\n%s", found.property, h, found.details)
	})
}

// brokenProperty is the zero value if a history has broken none.
type brokenProperty struct{ property, details string }

// shrink removes the steps without which a history still breaks the same property.
func (h history) shrink(t *testing.T, found brokenProperty) (history, brokenProperty) {
	for i := range slices.Backward(h.steps) {
		shorter := h
		shorter.steps = slices.Concat(h.steps[:i], h.steps[i+1:])
		if again := shorter.play(t); again.property == found.property {
			h, found = shorter, again
		}
	}
	return h, found
}

func (h history) play(t *testing.T) (found brokenProperty) {
	nads := map[string]nadFields{}
	var objects []string
	for _, namespace := range h.namespaces {
		nads[namespace] = usualFields()
		nads[namespace]["topology"] = h.topology
		objects = append(objects, nads[namespace].nadIn(namespace))
	}
	withZonedCluster(t, func(c *zonedCluster) {
		defer func() {
			if c.writes.Load() > maxWrites {
				found = brokenProperty{property: "the controllers don't come to rest"}
			}
		}()
		for _, step := range h.steps {
			step.do(c, nads)
			c.settle()
			if found = c.checkRunningPods(); found.property != "" {
				return
			}
		}
		for _, zone := range zoneNames {
			c.start(zone)
		}
		time.Sleep(time.Minute) // A zone may wait a while for the others.
		c.settle()
		for _, name := range slices.Sorted(maps.Keys(c.pods)) {
			c.retry(c.pods[name])
			c.settle()
		}
		for _, check := range []func() brokenProperty{c.checkRunningPods, c.checkAgreement, c.checkAgainstNewControllers} {
			if found = check(); found.property != "" {
				return
			}
		}
	}, objects...)
	return found
}

// checkRunningPods wants each running pod to have its address, on the topology and with the router that it has started with. A pod
// whose NAD has been made to name another network is exempt, since it follows that NAD.
func (c *zonedCluster) checkRunningPods() brokenProperty {
	for _, name := range slices.Sorted(maps.Keys(c.pods)) {
		p := c.pods[name]
		if now := c.confOf(p.namespace); p.conf != nil && now != nil && now.Name != p.conf.Name {
			p.hasMoved = true
		}
		if !p.isRunning || p.hasMoved {
			continue
		}
		if subnet := c.subnetOfPort(p); !c.portHasAddress(p) || subnet.Addr() != p.addr.Masked().Addr() || subnet.Bits() > p.addr.Bits() {
			addresses, s := c.switchOfPort(p)
			return brokenProperty{"a running pod is cut off", fmt.Sprintf("Pod %s has %s, its port has %q, and its switch %s", name, p.addr, addresses, s)}
		}
	}
	return brokenProperty{}
}

func (c *zonedCluster) checkAgainstNewControllers() brokenProperty {
	for _, name := range zoneNames {
		fresh := c.newZone(name, withAnnotations)
		fresh.start()
		c.settle()
		d := cmp.Diff(fresh.m.reported(), c.zones[name].m.reported()) + cmp.Diff(lastingRows(fresh), lastingRows(c.zones[name]))
		fresh.stop()
		if d != "" {
			return brokenProperty{"a zone differs from a new one", fmt.Sprintf("Zone %s (-new +old):\n%s", name, d)}
		}
	}
	return brokenProperty{}
}

// lastingRows returns a zone's groups of rows as text, without two memories that decide nothing. On layer2, a node that has had
// a pod keeps its ports, for a late RELEASE. And a port is marked until its entry has an edited uplink.
func lastingRows(zone *bench) map[string]string {
	all := map[string]string{}
	for _, owner := range zone.db.Keys() {
		k, _ := rowgroup.Parse(owner)
		rows := zone.db.Rows(owner, nbdb.Rows{})
		if (k.Kind == rowgroup.KindNodePort || k.Kind == rowgroup.KindTransit) && settingsIn(zone, k.Network()).Topology == podnet.TopologyLayer2 {
			rows.Ports = slices.DeleteFunc(slices.Clone(rows.Ports), func(p nbdb.Port) bool {
				return k.Kind == rowgroup.KindNodePort || p.Name != topology.Layer2(k.Network()).TransitPort(zone.zone)
			})
		}
		for i, p := range rows.Ports {
			rows.Ports[i].ExternalIDs = maps.Clone(p.ExternalIDs)
			delete(rows.Ports[i].ExternalIDs, "ovn-dhcp-ipam/used-by")
			delete(rows.Ports[i].ExternalIDs, nbrows.UplinkEditedKey)
		}
		if !rows.Empty() {
			all[owner] = content(rows)
		}
	}
	return all
}

// checkAgreement compares the zones' problems of NADs, and the settings of the networks that accept new pods. Where all NADs of a network
// are rejected, a zone keeps the settings that its own pods run with.
func (c *zonedCluster) checkAgreement() brokenProperty {
	verdictOf := func(zone string) string {
		var lines []string
		for _, namespace := range []string{"a", "b", "c"} {
			z := c.zones[zone]
			reasons := slices.Sorted(maps.Keys(z.m.problems[object.NAD(namespace+"/net")]))
			var s netsettings.Settings
			if conf := c.confOf(namespace); conf != nil && z.loop.state.Serves(namespace+"/net") {
				s = settingsIn(z, conf.Name)
			}
			lines = append(lines, fmt.Sprintf("%s: %v %s", namespace, reasons, s))
		}
		return strings.Join(lines, "\n")
	}
	for _, zone := range zoneNames {
		c.stop(zone) // so that its State can be read
	}
	for _, zone := range zoneNames[1:] {
		if first, other := verdictOf(zoneNames[0]), verdictOf(zone); first != other {
			return brokenProperty{"two zones disagree", fmt.Sprintf("Zone %s:\n%s\n%s\nZone %s:\n%s\n%s",
				zoneNames[0], first, c.zones[zoneNames[0]].m.reported(), zone, other, c.zones[zone].m.reported())}
		}
	}
	return brokenProperty{}
}
