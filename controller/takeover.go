// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// A network is taken over from OVN-Kubernetes in two transactions. The first gives each of its rows
// to the group that would have made it, and changes no traffic. The second is an ordinary round:
// what no object asks for goes, and a port that can't be derived stays, in its port groups.

// takeOver claims what OVN-Kubernetes has left on a network that we serve under its plugin type.
func (l *loop) takeOver(ctx context.Context, db Database, s networkState) (claimed bool, err error) {
	if s.plugin != DefaultPluginType || !s.wanted || l.ownership.verdicts[s.name].holder != "" || l.zone.err() != nil {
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
	l.log.Info("rows of OVN-Kubernetes taken over", "network", s.name, "ports", len(s.unowned.Ports), "acls", len(s.unowned.ACLs))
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
			return p.ExternalIDs["pod"] != "true" || p.ExternalIDs[idPlugin] != "" // not a pod's, or made by us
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
		rows.Switches[i].Owner = networkKey(network).String()
	}
	for i, p := range rows.Ports {
		if k, ok := keyOfPort(p); ok {
			rows.Ports[i].Owner = k.String()
		}
	}
	for i, s := range rows.AddressSets {
		rows.AddressSets[i].Owner = setKey(network, s.Name).String()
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
func keyOfPort(p nbdb.Port) (key, bool) {
	nadKey, namespace := p.ExternalIDs[idNAD], p.ExternalIDs["namespace"]
	pod, ok := strings.CutPrefix(p.Name, podnet.PortName(nadKey, namespace, ""))
	return portKey(nadKey, namespace, pod), ok && validNADKey(nadKey)
}

// keyOfRule returns the group of a port group, ACL or QoS row.
func keyOfRule(network string, ids map[string]string) key {
	namespace, name, _ := strings.Cut(ids["k8s.ovn.org/name"], ":")
	switch ids["k8s.ovn.org/owner-type"] {
	case "NetworkPolicy":
		return policyKey(object{kindPolicy, namespace, name}, network)
	case "NetworkQoS":
		return policyKey(object{kindQoS, namespace, name}, network)
	case "NetpolNamespace":
		return denyKey(network, namespace, policy.Direction(ids["direction"]))
	}
	return networkKey(network)
}
