// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// portPolicyMatcher works out which policies and QoS select a port, and which of their address sets hold its addresses.
type portPolicyMatcher struct {
	derivations *graph
	objects     *sourceObjects
	rows        *existingRows
	networks    *networks
	arbiter     *addressArbiter
	policies    *policyObjects
	migrations  *migrations
	podPorts    *podPorts
}

func newPortPolicyMatcher(st *State) *portPolicyMatcher {
	return &portPolicyMatcher{
		derivations: st.derivations,
		objects:     st.objects,
		rows:        st.rows,
		networks:    st.networks,
		arbiter:     st.arbiter,
		policies:    st.policies,
		migrations:  st.migrations,
		podPorts:    st.podPorts,
	}
}

// policyView describes a port as the policies and QoS on its network see it.
type policyView struct {
	network string // "" if no policy or QoS can select the port
	port    string // the row's name; "" for a port in another zone
	// addrs are the port's own addresses, its virtual IPs and the addresses of its stations.
	addrs []string
	// unknownAddresses means that the pod may use addresses that are not known.
	unknownAddresses bool
	// attaching means that the port belongs to a pod without a VM, and has yet to get its first address.
	attaching bool
	// standby means that addrs still belong to the source of a migration. They then count only for the sets that hold this
	// zone's own ports, so that a QoS applies from the guest's first packet here.
	standby bool
}

// policyViewOf returns how policies see the port of an active pod, as it is or is about to be. A port that must be
// deleted loses its addresses at once, but stays in its port groups, and therefore isolated, until it is gone.
func (sel *portPolicyMatcher) policyViewOf(k rowgroup.Key) policyView {
	p := sel.objects.pods.Get(k.PodName())
	if p == nil || !p.active {
		return policyView{}
	}
	var out policyView
	row := sel.rows.Get(k)
	if row.present {
		out.network, out.port = row.network, k.PortName()
	}
	switch d := sel.podPorts.desiredPort(k); {
	case len(d.Rows.Ports) > 0:
		row := d.Rows.Ports[0]
		out = policyView{network: row.ExternalIDs[sel.networks.idPrefix+"network"], port: row.Name, addrs: podnet.Texts(d.addrs)}
		e, _ := p.entry(k)
		out.attaching = p.vm == "" && p.isAttaching(e)
		out.standby = IsOnStandby(row)
	case d.Keep && row.present:
		out.addrs = row.allAddrs()
		out.unknownAddresses = row.unknownAddresses
	case sel.objects.locationOf(p) != inOurZone:
		if r := sel.networks.nads.Get(k.NAD()); r.conf != nil && (!row.present || row.network == r.network) {
			out.network = r.network
			out.addrs = sel.addressesInOtherZone(k, r.network)
		}
	}
	return out
}

func (sel *portPolicyMatcher) addressesInOtherZone(k rowgroup.Key, network string) []string {
	p, e, ok := sel.objects.annotationEntryOf(k)
	if !ok {
		return nil
	}
	if s := sel.migrations.stateOf(k, p, e); s.disabled && !s.arrived {
		return nil
	}
	return podnet.Texts(sel.arbiter.allowedOnPort(p, e, network).Addrs())
}

// policyMemberships returns the port groups and address sets of policies and QoS that a port belongs to.
func (sel *portPolicyMatcher) policyMemberships(k rowgroup.Key) (out []membership) {
	if sel.isUnselected(k) {
		return nil
	}
	port := sel.policyViewOf(k)
	if port.network == "" {
		return nil
	}
	p := sel.objects.pods.Get(k.PodName())
	sel.derivations.Run(rowgroup.Selection(k), func() { out = sel.policies.membershipsFor(k, port, p) })
	return out
}

// isUnselected reports whether it is certain, without deriving a port, that no policy, QoS or address set
// selects it. That needs the port's network to be known: its NAD and its row, if it has one, must agree on it.
func (sel *portPolicyMatcher) isUnselected(k rowgroup.Key) bool {
	p := sel.objects.pods.Get(k.PodName())
	if p == nil || !p.active {
		return false
	}
	status, row := sel.networks.nads.Get(k.NAD()), sel.rows.Get(k)
	if status.conf == nil || row.present && row.network != status.network {
		return false
	}
	var selected bool
	sel.derivations.Run(rowgroup.Selection(k), func() { selected = sel.policies.anySelects(status.network, k.Namespace(), p.labels) })
	return !selected
}
