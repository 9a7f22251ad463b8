// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package tenancy

import (
	"fmt"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// holding is one thing that is in force for a tenant.
type holding struct {
	tenant, network string
	kind            holdingKind
	// of names the object or the group of rows that has it.
	of, value string
}

type holdingKind string

const (
	servedNAD      holdingKind = "served NAD"
	readyGrant     holdingKind = "ready grant"
	portSettings   holdingKind = "port with settings"
	portSource     holdingKind = "source address"
	staticAddress  holdingKind = "static address"
	privilege      holdingKind = "privilege"
	nextStart      holdingKind = "right to start again"
	adoptedAddress holdingKind = "adopted address"
	policyRule     holdingKind = "ACL"
	qosRule        holdingKind = "QoS rule"
	groupMember    holdingKind = "member of a port group"
	peerAddress    holdingKind = "peer of a rule"
)

func holdingKinds() []holdingKind {
	return []holdingKind{servedNAD, readyGrant, portSettings, portSource, staticAddress, privilege, nextStart, adoptedAddress, policyRule, qosRule, groupMember, peerAddress}
}

func (h holding) String() string {
	return fmt.Sprintf("tenant %s, network %s, %s: %s %s", h.tenant, h.network, h.of, h.kind, h.value)
}

type holdings = sets.Set[holding]

// adder adds a holding of one object.
type adder func(kind holdingKind, value string)

// holdings returns what is in force for both tenants.
func (c *cluster) holdings() holdings {
	all := holdings{}
	to := func(tenant, network, of string) adder {
		return func(kind holdingKind, value string) { all.Insert(holding{tenant, network, kind, of, value}) }
	}
	for name, networks := range c.named {
		if c.state.Serves(name) {
			to(object.NAD(name).Namespace, networks[len(networks)-1], name)(servedNAD, "")
		}
	}
	for name, g := range c.grants {
		if isReady(g) {
			addGrant(to(tenantOf(g), g.Status.Network, name), g)
		}
	}
	for _, r := range c.records {
		if r.Expires.IsZero() || r.Expires.After(c.now) {
			to(r.Namespace, r.Network, r.MAC)(adoptedAddress, r.Addr.String())
		}
	}
	for k, rows := range c.rows {
		add := to(k.Namespace(), nbrows.NetworkOfRows(k, rows), k.String())
		switch k.Kind {
		case rowgroup.KindPort:
			c.addPort(add, k, rows.Ports[0])
		case rowgroup.KindPolicy, rowgroup.KindDeny, rowgroup.KindQoS:
			c.addRules(add, k, rows)
		}
	}
	return all
}

func isReady(g *v1alpha1.NetworkGrant) bool {
	return len(g.Status.Conditions) > 0 && g.Status.Conditions[0].Status == metav1.ConditionTrue
}

func tenantOf(g *v1alpha1.NetworkGrant) string {
	tenant, _, _ := strings.Cut(g.Name, ".")
	return tenant
}

// addGrant adds a grant, and that it hasn't given up the addresses which other grants may name as their gateway.
func addGrant(add adder, g *v1alpha1.NetworkGrant) {
	add(readyGrant, "")
	for _, gateway := range []string{"192.0.2.1", "192.0.2.10"} {
		if !slices.Contains(g.Status.Reserved, gateway) {
			add(readyGrant, "without giving up "+gateway)
		}
	}
}

func (c *cluster) addPort(add adder, k rowgroup.Key, port nbdb.Port) {
	for _, s := range c.rows[rowgroup.Network(c.switchOwner(port.Switch))].Switches {
		add(portSettings, s.ExternalIDs["ovn-dhcp-ipam/settings"])
	}
	for _, source := range sourcesOf(port) {
		add(portSource, source)
	}
	static := c.pods[object.Pod(k.PodName())].entry.Static
	if !static.Granted() {
		return
	}
	for _, a := range static.All() {
		add(staticAddress, a.String())
	}
	granted := static.Privileges()
	for _, name := range privilegeNames(granted.Roles, len(granted.RoutedPrefixes), len(granted.VirtualMACs), granted.Stations) {
		add(privilege, name)
	}
	if !slices.ContainsFunc(c.problems[k.String()], func(p problem.Problem) bool { return p.Reason == podevent.StaticRangeMismatch }) {
		add(nextStart, "")
	}
}

// sourcesOf returns the addresses that a port may send from, without those that only stand for the lack of an address.
func sourcesOf(port nbdb.Port) []string {
	sources := strings.Fields(strings.Join(port.PortSecurity, " "))
	return slices.DeleteFunc(sources, func(s string) bool { return strings.HasPrefix(s, "0.0.0.0") })
}

func privilegeNames[Role ~string](roles []Role, prefixes, macs, stations int) (names []string) {
	for _, role := range roles {
		names = append(names, string(role))
	}
	for name, count := range map[string]int{"routedPrefixes": prefixes, "virtualMACs": macs, "stations": stations} {
		if count > 0 {
			names = append(names, name)
		}
	}
	return names
}

func (c *cluster) addRules(add adder, k rowgroup.Key, rows nbdb.Rows) {
	for _, group := range rows.PortGroups {
		for port := range group.Ports.All() {
			add(groupMember, port)
		}
	}
	for _, acl := range rows.ACLs {
		c.addPeers(add, k, acl.Match)
		// The ACLs for an egress rule's named port come and go with its destinations, which may be the other tenant's.
		if acl.ExternalIDs["named-port"] == "" || acl.ExternalIDs["direction"] != "Egress" {
			add(policyRule, acl.Action+" "+acl.Match)
		}
	}
	for _, rule := range rows.QoS {
		c.addPeers(add, k, rule.Match)
		add(qosRule, rule.Match)
	}
}

// addPeers adds the tenant's own addresses in the sets that a match names. Tenants share the sets of equal selectors.
func (c *cluster) addPeers(add adder, k rowgroup.Key, match string) {
	if !strings.Contains(match, "$") {
		return
	}
	own := c.sourcesOn(k.Network(), k.Namespace())
	for _, rows := range c.rows {
		for _, set := range rows.AddressSets {
			for _, a := range own {
				if set.Addresses.Has(a) && strings.Contains(match, set.Name) {
					add(peerAddress, a+" in "+set.Name)
				}
			}
		}
	}
}

// sourcesOn returns the MAC and IP addresses of a tenant's ports on a network.
func (c *cluster) sourcesOn(network, tenant string) (sources []string) {
	for k, rows := range c.rows {
		if k.IsPort() && k.Namespace() == tenant && nbrows.NetworkOfRows(k, rows) == network {
			sources = append(sources, sourcesOf(rows.Ports[0])...)
		}
	}
	return sources
}
