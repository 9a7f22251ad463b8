// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// isApplianceWithoutPrivileges reports whether the attachment has asked for privileges, and the pod has got none on any
// network. It is normal for an appliance to have them only on some.
func (a *attachment) isApplianceWithoutPrivileges() bool {
	if !a.entry.Static.Granted() || a.entry.Static.Appliance == nil {
		return false
	}
	networks, _ := podnet.AnnotationKeyOf(a.Subject).Networks(a.Subject) // a.entry was read from them
	for _, key := range networks.Keys() {
		e, _, _ := networks.Entry(key) // an entry that can't be read has no privileges
		if !e.Static.Privileges().IsEmpty() {
			return false
		}
	}
	return true
}

// grantAdvice is the remedy for an attachment that isApplianceWithoutPrivileges.
func (a *attachment) grantAdvice() string {
	network := "the network"
	if a.conf != nil {
		network = "network " + a.conf.Name
	}
	return fmt.Sprintf("have a cluster administrator grant them to namespace %s in a NetworkGrant for %s, then %s; "+
		"the privilege stations needs a virtual machine, and virtualMACs needs a virtual IP (docs/guides/appliances.md)", a.Namespace, network, a.recreate())
}

// allowedSources describes a port's port security, and the privileges of an appliance.
func (a *attachment) allowedSources(port *evidence.Port) string {
	return fmt.Sprintf("the port may send from %s%s", a.describeSecurity(port), clause(a.privileges()))
}

// withoutRoutedPrefixes returns port security without the parts of the routed prefixes, of which there can be hundreds.
func (a *attachment) withoutRoutedPrefixes(security []string) []string {
	if len(a.entry.Static.Privileges().RoutedPrefixes) == 0 {
		return security
	}
	var short []string
	for _, element := range security {
		words := slices.DeleteFunc(strings.Fields(element), func(word string) bool {
			p, err := netip.ParsePrefix(word)
			return err == nil && p.Bits() > 0
		})
		short = append(short, strings.Join(words, " "))
	}
	return short
}

// privileges describes what an appliance is granted. It returns "" for an attachment that has asked for nothing.
func (a *attachment) privileges() string {
	if !a.entry.Static.Granted() || a.entry.Static.Appliance == nil {
		return ""
	}
	grant := a.entry.Static.Privileges()
	var parts []string
	if len(grant.RoutedPrefixes) > 0 {
		parts = append(parts, fmt.Sprintf("routedPrefixes %v except %v", grant.RoutedPrefixes, grant.OnLink))
	}
	if len(grant.VirtualMACs) > 0 {
		parts = append(parts, fmt.Sprintf("virtualMACs %v", grant.VirtualMACs))
	}
	if grant.Stations > 0 {
		parts = append(parts, fmt.Sprintf("%d nested DHCP clients (stations)", grant.Stations))
	}
	if len(grant.Roles) > 0 {
		parts = append(parts, fmt.Sprintf("roles %v", grant.Roles))
	}
	if len(parts) == 0 {
		return "it has asked for an appliance's privileges, but none that it can use were granted when it started"
	}
	return "it is granted " + strings.Join(parts, ", ")
}
