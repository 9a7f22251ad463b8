// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ownership

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// takeOver claims what OVN-Kubernetes has left on a network that we serve under its plugin type.
func (t *Tracker) takeOver(ctx context.Context, db Database, s networkState) (claimed bool, err error) {
	if s.plugin != derive.DefaultPluginType || !s.wanted || t.verdicts[s.name].holder != "" {
		return false, nil
	}
	assignOwners(s.unowned, s.name)
	change := nbdb.Claim(s.unowned)
	if change.Empty() {
		return false, nil
	}
	if err := db.Apply(ctx, change); err != nil {
		return false, fmt.Errorf("take over network %q: %w", s.name, err)
	}
	t.log.Info("rows of OVN-Kubernetes taken over", "network", s.name, "ports", len(s.unowned.Ports), "acls", len(s.unowned.ACLs))
	return true, nil
}

// unownedRows returns the rows that OVN-Kubernetes has for a network, of the kinds that we would make.
func unownedRows(db Database, network string) nbdb.Rows {
	rows := db.Rows(nbdb.Unowned(network), nbdb.Rows{})
	return nbdb.Rows{
		Switches: slices.DeleteFunc(rows.Switches, func(s nbdb.Switch) bool {
			return s.Name != podnet.SwitchName(network)
		}),
		Ports: slices.DeleteFunc(rows.Ports, func(p nbdb.Port) bool {
			return p.ExternalIDs["pod"] != "true" || p.ExternalIDs[nbrows.PluginKey] != "" // not a pod's, or made by us
		}),
		PortGroups:  rows.PortGroups,
		AddressSets: rows.AddressSets,
		ACLs:        rows.ACLs,
		QoS:         rows.QoS,
	}
}

// assignOwners sets the Owner of OVN-Kubernetes' rows.
func assignOwners(rows nbdb.Rows, network string) {
	for i := range rows.Switches {
		rows.Switches[i].Owner = rowgroup.Network(network).String()
	}
	for i, p := range rows.Ports {
		if k, ok := keyOfPort(p); ok {
			rows.Ports[i].Owner = k.String()
		}
	}
	for i, s := range rows.AddressSets {
		rows.AddressSets[i].Owner = rowgroup.AddressSet(network, s.Name).String()
	}
	for i, g := range rows.PortGroups {
		rows.PortGroups[i].Owner = keyOfRule(network, g.ExternalIDs).String()
	}
	for i, a := range rows.ACLs {
		rows.ACLs[i].Owner = keyOfRule(network, a.ExternalIDs).String()
	}
	for i, q := range rows.QoS {
		rows.QoS[i].Owner = keyOfRule(network, q.ExternalIDs).String()
	}
}

// keyOfPort returns the group of a pod's port. Only the port's name has the name of the pod.
func keyOfPort(p nbdb.Port) (rowgroup.Key, bool) {
	nadKey, namespace := p.ExternalIDs[nbrows.NADKey], p.ExternalIDs["namespace"]
	pod, ok := strings.CutPrefix(p.Name, podnet.PortName(nadKey, namespace, ""))
	return rowgroup.Port(nadKey, namespace, pod), ok && rowgroup.ValidNADKey(nadKey)
}

// keyOfRule returns the group of a port group, ACL or QoS row.
func keyOfRule(network string, ids map[string]string) rowgroup.Key {
	namespace, name, _ := strings.Cut(ids["k8s.ovn.org/name"], ":")
	switch ids["k8s.ovn.org/owner-type"] {
	case "NetworkPolicy":
		return rowgroup.Policy(object.Ref{Kind: object.KindPolicy, Namespace: namespace, Name: name}, network)
	case "NetworkQoS":
		return rowgroup.Policy(object.Ref{Kind: object.KindQoS, Namespace: namespace, Name: name}, network)
	case "NetpolNamespace":
		return rowgroup.Deny(network, namespace, policy.Direction(ids["direction"]))
	}
	return rowgroup.Network(network)
}
