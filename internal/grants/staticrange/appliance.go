// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package staticrange

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/privileges"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// ApplianceRule is an item of the list that lets the pods of some namespaces ask for privileges.
type ApplianceRule struct {
	podnet.Privileges
	Namespaces []string
	// Subnet is a subnet of the network's link. It is the zero Prefix if the item names none.
	Subnet netip.Prefix
	// Range is nil if the item has none. Otherwise only members of a virtual IP in it get the item's VirtualMACs.
	Range *Range
}

// checkRoutedPrefixes returns an error unless the rule names the subnet that its prefixes have to leave out. A lease can't
// tell that, since a guest decides which options it asks for.
func (r ApplianceRule) checkRoutedPrefixes() error {
	for _, p := range r.RoutedPrefixes {
		switch {
		case !r.Subnet.IsValid():
			return errors.New("subnet: must be set with routedPrefixes: name the network's own subnet, so that no router can send from a neighbor's address")
		case p.Addr().Is4() != r.Subnet.Addr().Is4():
			return invalid("routedPrefixes", p.String(), "must be of the same family as the subnet "+r.Subnet.String()+": write an item for each family")
		case podnet.PrefixesCover([]netip.Prefix{r.Subnet}, p):
			return invalid("routedPrefixes", p.String(), "is inside the subnet "+r.Subnet.String()+": use virtual IPs for addresses on the link")
		}
	}
	return nil
}

// Appliances are the rules of one network. The rules that name a namespace add up.
type Appliances []ApplianceRule

// OwnersOf returns the sorted namespaces to which the rules grant a virtual MAC address. A valid list has at most one.
func (all Appliances) OwnersOf(mac string) []string {
	var owners []string
	for _, r := range all {
		if slices.Contains(r.VirtualMACs, mac) {
			owners = append(owners, r.Namespaces...)
		}
	}
	slices.Sort(owners)
	return slices.Compact(owners)
}

func (all Appliances) hasVirtualMACs() bool {
	return slices.ContainsFunc(all, func(r ApplianceRule) bool { return len(r.VirtualMACs) > 0 })
}

// checkOwners returns an error if several namespaces could use one of the virtual MAC addresses, and so take each other's
// traffic.
func (all Appliances) checkOwners(macs []string) error {
	for _, mac := range macs {
		if owners := all.OwnersOf(mac); len(owners) > 1 {
			return invalid("virtualMACs", mac, fmt.Sprintf("only one namespace can have it, but it is granted to %s and %s", owners[0], owners[1]))
		}
	}
	return nil
}

// Grant returns the answer to a namespace's request for privileges, or why the rules don't allow them. request.Appliance
// must be set. ranges are those of the same network, whose subnets are on the link too.
func (all Appliances) Grant(namespace string, request *podnet.Static, ranges Ranges) (*podnet.ApplianceGrant, error) {
	allowed := all.allowed(namespace, request.Virtual)
	grant := &podnet.ApplianceGrant{Privileges: request.Appliance.Privileges}
	if request.Appliance.All {
		grant.Privileges = allowed
	}
	if err := checkWithin(grant.Privileges, allowed); err != nil {
		return nil, fmt.Errorf("namespace %s %w; a cluster administrator can grant more (docs/guides/appliances.md)", namespace, err)
	}
	if err := all.checkOwners(grant.VirtualMACs); err != nil { // the annotation and the installation's settings add up
		return nil, err
	}
	if len(grant.RoutedPrefixes) > 0 {
		grant.OnLink = all.subnets(ranges)
	}
	if err := grant.Validate(); err != nil {
		return nil, fmt.Errorf("the grant for namespace %s is too large, so list what the pod needs: %w", namespace, err)
	}
	return grant, nil
}

// allowed returns all privileges that an attachment with these virtual IPs can get in a namespace.
func (all Appliances) allowed(namespace string, virtual []netip.Addr) podnet.Privileges {
	var each []podnet.Privileges
	for _, r := range all {
		if !slices.Contains(r.Namespaces, namespace) {
			continue
		}
		granted := r.Privileges
		if !slices.ContainsFunc(virtual, func(a netip.Addr) bool { return r.Range == nil || r.Range.Contains(a) }) {
			granted.VirtualMACs = nil
		}
		each = append(each, granted)
	}
	return privileges.Union(each...)
}

// checkWithin returns an error that names the first wanted privilege that is not allowed. Its text follows a subject.
func checkWithin(wanted, allowed podnet.Privileges) error {
	switch lacking := beyond(wanted, allowed); {
	case len(lacking.RoutedPrefixes) > 0:
		return fmt.Errorf("may not route %s: its routedPrefixes are %s", lacking.RoutedPrefixes[0], listOrNone(allowed.RoutedPrefixes))
	case len(lacking.VirtualMACs) > 0:
		return fmt.Errorf("may not use %s: its virtualMACs for the pod's virtual IPs are %s", lacking.VirtualMACs[0], listOrNone(allowed.VirtualMACs))
	case lacking.Stations > 0:
		return fmt.Errorf("may not have %d DHCP clients (stations) behind a NIC: its limit is %d", wanted.Stations, allowed.Stations)
	case len(lacking.Roles) > 0:
		return fmt.Errorf("may not have the role %s: its roles are %s", lacking.Roles[0], listOrNone(allowed.Roles))
	}
	return nil
}

func listOrNone[T any](list []T) string {
	if len(list) == 0 {
		return "none"
	}
	return fmt.Sprint(list)
}

// subnets returns all subnets that the network's items name, for any namespace.
func (all Appliances) subnets(ranges Ranges) []netip.Prefix {
	var out []netip.Prefix
	for _, r := range all {
		if r.Subnet.IsValid() {
			out = append(out, r.Subnet)
		}
	}
	for _, r := range ranges {
		out = append(out, r.Subnet)
	}
	return podnet.MergePrefixes(out)
}
