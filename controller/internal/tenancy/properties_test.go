// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package tenancy

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	gocmp "github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/util/json"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/addrspan"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// check compares what was in force before and after a step of a tenant.
func (c *cluster) check(tenant string, before, after holdings) *violation {
	var taken, given []string
	for h := range before {
		if tenant != "" && h.tenant != tenant && !after.Has(h) && !c.mayLose(h, before, after) {
			taken = append(taken, h.String())
		}
	}
	for h := range after {
		if !before.Has(h) && !c.mayGain(h, before) {
			given = append(given, h.String())
		}
	}
	return cmp.Or(
		violated("rows are on the switch of another network", c.misplacedRows()...),
		violated("wanted rows can't be written", podnet.Texts(rowgroup.Sorted(c.refused))...),
		violated("a tenant has taken something from another", taken...),
		violated("a tenant has got what wasn't granted to it", given...),
	)
}

func (c *cluster) misplacedRows() (found []string) {
	for k, rows := range c.rows {
		for _, name := range switchesUnder(rows) {
			if owner := c.switchOwner(name); owner != "" && owner != nbrows.NetworkOfRows(k, rows) {
				found = append(found, fmt.Sprintf("%s is on the switch of %s", k, owner))
			}
		}
	}
	return found
}

// mayLose lists the exceptions: what a tenant can lose by the step of another.
func (c *cluster) mayLose(h holding, before, after holdings) bool {
	// The step has made room for an edit of the tenant's own NAD, which then moves or changes its ports.
	if hasAny(after, func(n holding) bool { return n.kind == servedNAD && n.tenant == h.tenant && !before.Has(n) }) {
		return true
	}
	switch h.kind {
	case servedNAD:
		// Only its pods secure a NAD its names and settings. Nothing records that one without pods was served.
		return !hasPort(before.Intersection(after), func(k rowgroup.Key, _ string) bool { return k.NAD() == h.of })
	case policyRule:
		// Rules have no effect on a network where their tenant has no port.
		return !hasPort(before, func(k rowgroup.Key, network string) bool { return k.Namespace() == h.tenant && network == h.network })
	case nextStart:
		// A range that overlaps the DHCP server's pool has the same reason, although the pod keeps its lease. For a network
		// without NADs, see readyGrant.
		return c.hasLeaseInRange(h) || !c.isDefined(h.network)
	case qosRule, peerAddress:
		// A QoS selects served NADs, and only the other tenant had one on this network.
		return strings.HasPrefix(h.of, "qos/") && !hasAny(after, func(n holding) bool { return n.kind == servedNAD && n.network == h.network })
	case readyGrant:
		// A grant needs a network, and only the other tenant's NAD has defined this one.
		return !c.isDefined(h.network)
	}
	return false
}

func hasPort(all holdings, matches func(k rowgroup.Key, network string) bool) bool {
	return hasAny(all, func(h holding) bool {
		k, _ := rowgroup.Parse(h.of)
		return h.kind == portSettings && matches(k, h.network)
	})
}

func hasAny(all holdings, matches func(holding) bool) bool {
	for h := range all {
		if matches(h) {
			return true
		}
	}
	return false
}

// hasLeaseInRange reports whether the port of a holding has leased an address that some grant contains.
func (c *cluster) hasLeaseInRange(h holding) bool {
	k, _ := rowgroup.Parse(h.of)
	w := c.pods[object.Pod(k.PodName())]
	for _, g := range c.grants {
		if len(w.entry.Static.Addrs) == 0 && slices.Contains(contentsOf(g.Spec), w.lease.String()) {
			return true
		}
	}
	return false
}

func (c *cluster) isDefined(network string) bool {
	for name, networks := range c.named {
		if c.objects[object.NAD(name)] != nil && networks[len(networks)-1] == network {
			return true
		}
	}
	return false
}

// mayGain reports whether the objects entitle a tenant to something new.
func (c *cluster) mayGain(h holding, before holdings) bool {
	switch h.kind {
	case readyGrant:
		if h.value != "" {
			return true // Only the loss of an address matters. The grant itself is a holding too.
		}
		meant := c.grants[h.of].Spec.Network
		return meant.Name == h.network || slices.Contains(c.named[meant.NetworkAttachmentDefinition], h.network)
	case portSettings:
		k, _ := rowgroup.Parse(h.of)
		return slices.Contains(c.named[k.NAD()], h.network)
	case portSource:
		other := map[string]string{tenantA: tenantB, tenantB: tenantA}[h.tenant]
		return strings.Contains(h.value, "/") || !slices.Contains(c.sourcesOn(h.network, other), h.value)
	case groupMember:
		return strings.Contains(h.value, "_"+h.tenant+"_")
	case staticAddress, adoptedAddress, privilege:
		// A workload keeps what it has after its grant is gone, also in a migration.
		isKept := func(old holding) bool {
			return old.tenant == h.tenant && old.network == h.network && old.value == h.value
		}
		return c.isGranted(h) || hasAny(before, isKept)
	}
	return true
}

// isGranted reports whether a ready grant for the tenant and the network has an address or a privilege.
func (c *cluster) isGranted(h holding) bool {
	for _, g := range c.grants {
		if isReady(g) && tenantOf(g) == h.tenant && g.Status.Network == h.network && slices.Contains(contentsOf(g.Spec), h.value) {
			return true
		}
	}
	return false
}

// contentsOf returns the privileges and addresses in a grant.
func contentsOf(spec v1alpha1.NetworkGrantSpec) []string {
	p := cmp.Or(spec.Privileges, &v1alpha1.Privileges{})
	contents := privilegeNames(p.Roles, len(p.RoutedPrefixes), len(p.VirtualMACs), int(p.Stations))
	for _, r := range spec.Ranges {
		contents = append(contents, podnet.Texts(must(addrspan.Expand([]string{r.Addresses}, 256)))...)
		if slices.Contains(p.Roles, string(podnet.RoleGateway)) {
			contents = append(contents, r.Gateway)
		}
	}
	return contents
}

// checkRestart replaces the controller, which must arrive at the same rows and conditions.
func (c *cluster) checkRestart() *violation {
	rows := maps.Clone(c.rows)
	conditions := c.conditions()
	c.startController()
	if found := c.settle(); found != nil {
		return found
	}
	var changes []string
	for k := range sets.KeySet(rows).Union(sets.KeySet(c.rows)) {
		if !reflect.DeepEqual(rows[k], c.rows[k]) {
			changes = append(changes, changedLines(k.String(), strings.Split(rows[k].String(), "\n"), strings.Split(c.rows[k].String(), "\n"))...)
		}
	}
	return cmp.Or(
		violated("a restart has changed rows", changes...),
		violated("a restart has changed conditions", changedLines("conditions", conditions, c.conditions())...),
	)
}

// changedLines returns nothing if two texts are equal.
func changedLines(title string, before, after []string) []string {
	if slices.Equal(before, after) {
		return nil
	}
	return []string{title + " (-before +after):\n" + gocmp.Diff(before, after)}
}

// conditions returns all that the controller says about objects, sorted.
func (c *cluster) conditions() (lines []string) {
	for _, problems := range c.problems {
		for _, p := range problems {
			lines = append(lines, p.Object.String()+": "+p.Reason+": "+p.Message)
		}
	}
	for name, g := range c.grants {
		lines = append(lines, name+": "+string(must(json.Marshal(g.Status))))
	}
	for o, w := range c.pods {
		lines = append(lines, o.String()+": "+w.annotation)
	}
	slices.Sort(lines)
	return lines
}
