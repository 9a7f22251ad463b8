// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portrows

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/arbiter"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/guests"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/netdef"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/policyrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// PolicyMatcher works out which policies and QoS select a port, and which of their address sets hold its addresses.
type PolicyMatcher struct {
	derivations *derivation.Graph
	objects     *input.Objects
	rows        *nbrows.Existing
	networks    *netdef.Networks
	arbiter     *arbiter.Arbiter
	policies    *policyrows.Policies
	migrations  *guests.Migrations
	podPorts    *Ports
}

// NewPolicyMatcher returns a PolicyMatcher that reads the given parts.
func NewPolicyMatcher(
	in input.Facts,
	nets *netdef.Networks,
	arb *arbiter.Arbiter,
	policies *policyrows.Policies,
	mig *guests.Migrations,
	ports *Ports,
) *PolicyMatcher {
	return &PolicyMatcher{
		derivations: in.Derivations,
		objects:     in.Objects,
		rows:        in.Rows,
		networks:    nets,
		arbiter:     arb,
		policies:    policies,
		migrations:  mig,
		podPorts:    ports,
	}
}

// policyViewOf returns how policies see the port of an active pod, as it is or is about to be. A port that must be
// deleted loses its addresses at once, but stays in its port groups, and therefore isolated, until it is gone.
func (sel *PolicyMatcher) policyViewOf(k rowgroup.Key) policyrows.Port {
	p := sel.objects.Pods.Get(k.PodName())
	if p == nil || !p.Active {
		return policyrows.Port{}
	}
	var out policyrows.Port
	row := sel.rows.Get(k)
	if row.Present {
		out.Network, out.Name = row.Network, k.PortName()
	}
	arrived := row.Arrived
	switch d := sel.podPorts.DesiredPort(k); {
	case len(d.Rows.Ports) > 0:
		row := d.Rows.Ports[0]
		out = policyrows.Port{Network: row.ExternalIDs[sel.networks.IDPrefix+"network"], Name: row.Name, Addrs: podnet.Texts(d.Addrs)}
		e, _ := p.Entry(k)
		out.Attaching = p.VM == "" && p.IsAttaching(e)
		out.Audited = nbrows.IsAudited(row)
		out.Standby = nbrows.IsOnStandby(row)
		arrived = row.ExternalIDs[nbrows.ArrivedKey]
	case d.Keep && row.Present:
		out.Addrs = row.AllAddrs()
		out.Audited = row.Audited
		out.UnknownAddresses = row.UnknownAddresses
	case sel.objects.LocationOf(p) != input.InOurZone:
		if r := sel.networks.NADs.Get(k.NAD()); r.Conf != nil && (!row.Present || row.Network == r.Network) {
			out.Network = r.Network
			out.Addrs = sel.addressesInOtherZone(k, r.Network)
		}
	}
	if e, ok := p.Entry(k); ok && e.Err == nil && out.Name != "" {
		out.DHCPServers, out.UnknownDHCPServer = e.DHCPServers(), e.HasUnreportedDHCPServer()
	}
	out.UnknownDHCPServer = out.UnknownDHCPServer || out.UnknownAddresses
	if p.Launcher.Target && out.Name != "" {
		out.Migration = sel.migrationPhase(arrived)
	}
	return out
}

func (sel *PolicyMatcher) addressesInOtherZone(k rowgroup.Key, network string) []string {
	p, e, ok := sel.objects.EntryOf(k)
	if !ok {
		return nil
	}
	if s := sel.migrations.StateOf(k, p, e); s.Disabled && !s.Arrived {
		return nil
	}
	return podnet.Texts(sel.arbiter.AllowedOnPort(p, e, network).Addrs())
}

// Memberships returns the port groups and address sets of policies and QoS that a port belongs to.
func (sel *PolicyMatcher) Memberships(k rowgroup.Key) (out []nbrows.Membership) {
	if sel.isUnselected(k) {
		return nil
	}
	port := sel.policyViewOf(k)
	if port.Network == "" {
		return nil
	}
	p := sel.objects.Pods.Get(k.PodName())
	sel.derivations.Run(rowgroup.Selection(k), func() { out = sel.policies.MembershipsFor(k, port, p) })
	return out
}

// isUnselected reports whether it is certain, without deriving a port, that no policy, QoS or address set
// selects it. That needs the port's network to be known: its NAD and its row, if it has one, must agree on it.
func (sel *PolicyMatcher) isUnselected(k rowgroup.Key) bool {
	p := sel.objects.Pods.Get(k.PodName())
	if p == nil || !p.Active {
		return false
	}
	status, row := sel.networks.NADs.Get(k.NAD()), sel.rows.Get(k)
	if status.Conf == nil || row.Present && row.Network != status.Network {
		return false
	}
	var selected bool
	sel.derivations.Run(rowgroup.Selection(k), func() { selected = sel.policies.AnySelects(status.Network, k.Namespace(), p.Labels) })
	return !selected
}
