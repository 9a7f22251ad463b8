// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// A router, a firewall or a hypervisor asks for privileges together with its static addresses, and keeps them in the same
// way (see arbiter_static.go). Each privilege is a portExtension. The port of the attachment's own MAC address is derived
// without regard to them, so a port without privileges has the same rows on every network.

// ownMACKey is the key of external_ids that holds the attachment's own MAC address, if the port has further ones. The
// columns addresses and port_security are sets, so they don't show which one that is.
const ownMACKey = "ovn-dhcp-ipam/own-mac"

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
	edit     EntryEdit
}

// extensionsOf returns what a port's privileges add to it.
func (pp *podPorts) extensionsOf(port admittedPort) []portExtension {
	if port.entry.static.Privileges().IsEmpty() {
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
func (x portExtension) addTo(out *Outcome, mac string) {
	out.Rows.ACLs = append(out.Rows.ACLs, x.acls...)
	out.Problems = append(out.Problems, x.problems...)
	out.Edit = out.Edit.then(x.edit)
	row := &out.Rows.Ports[0]
	if row.Enabled != nil && !*row.Enabled {
		return
	}
	own := slices.IndexFunc(row.PortSecurity, isElementOf(mac))
	row.PortSecurity[own] = strings.Join(append([]string{row.PortSecurity[own]}, podnet.Texts(x.sources)...), " ")
	maps.Copy(row.ExternalIDs, x.externalIDs)
	if len(x.addresses)+len(x.security) == 0 {
		return
	}
	row.ExternalIDs[ownMACKey] = mac
	row.Addresses = slices.Sorted(slices.Values(slices.Concat(row.Addresses, x.addresses)))
	row.PortSecurity = slices.Sorted(slices.Values(slices.Concat(row.PortSecurity, x.security)))
}

// isElementOf returns a function that reports whether an element of addresses or port_security is that of a MAC address.
func isElementOf(mac string) func(string) bool {
	return func(element string) bool { return strings.HasPrefix(element, mac) }
}

// ownElements returns the elements of a port's column addresses or port_security that are not those of further MAC addresses.
func ownElements(p nbdb.Port, column []string) []string {
	mac := p.ExternalIDs[ownMACKey]
	if mac == "" {
		return column
	}
	i := slices.IndexFunc(column, isElementOf(mac))
	if i < 0 {
		return column // another program has changed the row, so it may have any address
	}
	return column[i : i+1]
}

// fitPrivileges checks the privileges that the ranges allow a request against the attachment and the other ports. If the
// request is for all privileges, it removes from grant those that the attachment can't use.
func (arb *addressArbiter) fitPrivileges(k rowgroup.Key, p *pod, e annotationEntry, network string, grant *podnet.ApplianceGrant) error {
	var stationsErr error
	if grant.Stations > 0 {
		stationsErr = arb.checkCanHaveStations(k, p, e)
	}
	if stationsErr != nil && e.static.Appliance.All {
		grant.Stations, stationsErr = 0, nil
	}
	return cmp.Or(stationsErr, arb.checkVirtualMACsFree(k, network, grant.VirtualMACs))
}

// checkStillPrivileged returns an error if the ranges no longer allow a privilege that an attachment has.
func (arb *addressArbiter) checkStillPrivileged(k rowgroup.Key, e annotationEntry, network string) error {
	has := e.static.Privileges().Privileges
	if has.IsEmpty() {
		return nil
	}
	request := e.static.Request()
	request.Appliance = &podnet.Appliance{Privileges: has}
	_, err := arb.ranges.grantRequest(network, k.Namespace(), request)
	return err
}
