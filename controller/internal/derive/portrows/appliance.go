// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portrows

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// A router, a firewall or a hypervisor asks for privileges together with its static addresses, and keeps them in the same
// way (see arbiter/static.go). Each privilege is a portExtension. The port of the attachment's own MAC address is derived
// without regard to them, so a port without privileges has the same rows on every network.

// portExtension is what one privilege adds to a port.
//
// Extensions have a cost in OVN. ovn-northd recomputes all flows when a router with IPv4 prefixes starts or ends, and when a
// port with a virtual MAC address changes. The policies of the latter can also log frames that other pods of its node send
// to outside hosts.
type portExtension struct {
	// sources are further addresses of the attachment's own MAC address in port_security.
	sources []netip.Prefix
	// addresses and security are further elements of the columns addresses and port_security.
	addresses, security []string
	externalIDs         map[string]string
	// acls exist even while the port is disabled, so that the switchover of a migration changes no ACL.
	acls []nbdb.ACL
	// shared are addresses that policies match like the port's virtual IPs.
	shared   []netip.Addr
	problems []problem.Problem
	edit     derived.EntryEdit
}

// extensionsOf returns what a port's privileges add to it.
func (pp *Ports) extensionsOf(port admittedPort) []portExtension {
	if port.entry.Static.Privileges().IsEmpty() {
		return nil
	}
	routed := pp.routedExtension(port)
	return []portExtension{
		routed,
		pp.virtualMACExtension(port, port.virtual, routed.sources),
		pp.stationsExtension(port),
		pp.rolesExtension(port, routed.sources),
	}
}

// addTo adds the extension to the outcome of a port with the MAC address mac. A disabled port keeps its columns.
func (x portExtension) addTo(out *derived.Outcome, mac string) {
	out.Rows.ACLs = append(out.Rows.ACLs, x.acls...)
	out.Problems = append(out.Problems, x.problems...)
	out.Edit = out.Edit.Then(x.edit)
	row := &out.Rows.Ports[0]
	if row.Enabled != nil && !*row.Enabled {
		return
	}
	own := slices.IndexFunc(row.PortSecurity, nbrows.IsElementOf(mac))
	row.PortSecurity[own] = strings.Join(append([]string{row.PortSecurity[own]}, podnet.Texts(x.sources)...), " ")
	maps.Copy(row.ExternalIDs, x.externalIDs)
	if len(x.addresses)+len(x.security) == 0 {
		return
	}
	row.ExternalIDs[nbrows.OwnMACKey] = mac
	row.Addresses = slices.Sorted(slices.Values(slices.Concat(row.Addresses, x.addresses)))
	row.PortSecurity = slices.Sorted(slices.Values(slices.Concat(row.PortSecurity, x.security)))
}
