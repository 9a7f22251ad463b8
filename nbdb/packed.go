// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"cmp"
	"unique"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ovsdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/nb"
)

// packedRow is how a session with its own connection keeps a row of a table that grows with the cluster.
type packedRow interface {
	ovsdb.Packed
	// keys returns what the row is found by. name is as in identity.
	keys() (uuid, name string, externalIDs pairs)
}

// packedPort is how a session with its own connection keeps a port. It has only the monitored columns, and no maps,
// since the smallest map has room for eight pairs. So it takes less than half the memory of the model.
type packedPort struct {
	uuid, name, portType    string
	addresses, portSecurity []string
	options, externalIDs    pairs
	tag, tagRequest         *int
	dhcpv4Options, peer     *string
	enabled, up             *bool
}

func packPort(row any) ovsdb.Packed {
	m := row.(*nb.PeeredSwitchPort)
	return &packedPort{
		uuid:          m.UUID,
		name:          m.Name,
		portType:      m.Type,
		addresses:     m.Addresses,
		portSecurity:  m.PortSecurity,
		options:       pairsOf(m.Options),
		externalIDs:   pairsOf(m.ExternalIDs),
		tag:           m.Tag,
		tagRequest:    m.TagRequest,
		dhcpv4Options: m.Dhcpv4Options,
		enabled:       m.Enabled,
		up:            m.Up,
		peer:          m.Peer,
	}
}

// Unpack returns the port's model, with new maps.
func (p *packedPort) Unpack() any {
	return &nb.PeeredSwitchPort{
		UUID:          p.uuid,
		Name:          p.name,
		Type:          p.portType,
		Addresses:     p.addresses,
		PortSecurity:  p.portSecurity,
		Options:       p.options.toMap(),
		ExternalIDs:   p.externalIDs.toMap(),
		Tag:           p.tag,
		TagRequest:    p.tagRequest,
		Dhcpv4Options: p.dhcpv4Options,
		Enabled:       p.enabled,
		Up:            p.up,
		Peer:          p.peer,
	}
}

func (p *packedPort) keys() (uuid, name string, externalIDs pairs) {
	return p.uuid, p.name, p.externalIDs
}

// packedRoute is like packedPort, for a static route. A layer3 network has one for each node.
type packedRoute struct {
	uuid, prefix, nextHop string
	externalIDs           pairs
}

func packRoute(row any) ovsdb.Packed {
	m := row.(*nb.LogicalRouterStaticRoute)
	return &packedRoute{uuid: m.UUID, prefix: m.IPPrefix, nextHop: m.Nexthop, externalIDs: pairsOf(m.ExternalIDs)}
}

// Unpack returns the route's model, with a new map.
func (r *packedRoute) Unpack() any {
	return &nb.LogicalRouterStaticRoute{UUID: r.uuid, IPPrefix: r.prefix, Nexthop: r.nextHop, ExternalIDs: r.externalIDs.toMap()}
}

func (r *packedRoute) keys() (uuid, name string, externalIDs pairs) {
	return r.uuid, cmp.Or(r.externalIDs.get(IDKey), r.externalIDs.get(OwnIDKey)), r.externalIDs
}

// pairs has the contents of a small map, in no order. It is nil for a nil map.
type pairs []pair

type pair struct {
	key   unique.Handle[string] // nearly all rows of a table have the same keys
	value string
}

func pairsOf(m map[string]string) pairs {
	if m == nil {
		return nil
	}
	all := make(pairs, 0, len(m))
	for key, value := range m {
		all = append(all, pair{unique.Make(key), value})
	}
	return all
}

func (all pairs) toMap() map[string]string {
	if all == nil {
		return nil
	}
	m := make(map[string]string, len(all))
	for _, p := range all {
		m[p.key.Value()] = p.value
	}
	return m
}

// get returns the value of a key, or "" if there is none.
func (all pairs) get(key string) string {
	for _, p := range all {
		if p.key.Value() == key {
			return p.value
		}
	}
	return ""
}
