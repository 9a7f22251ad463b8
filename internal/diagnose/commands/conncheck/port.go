// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package conncheck

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entry"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/podend"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/droprules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/namedport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/segment"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policyquery"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// port is one attachment of a pod.
type port struct {
	pod        *corev1.Pod
	nadKey     string
	namedPorts namedport.List
	network    network
	// addresses are in the address sets of the selectors that match the pod. Those in audited pass only in audit mode.
	addresses portaddr.List
	audited   []netip.Addr
}

// network is the network that a port is on.
type network struct {
	// unread says why the other fields are empty.
	unread       error
	name, plugin string
	segment      segment.Segment
	// retained names the policies that the controller keeps on the network although their NAD is deleted or rejected.
	retained []string
}

// portRecord has some fields of the stored format nbrows.PortRecord. The controller writes that whenever the NADs no longer
// show which network a port is on, or which policies apply to it.
type portRecord struct {
	Plugin   string `json:"plugin"`
	PodUID   string `json:"pod_uid"`
	Network  string `json:"network"`
	Policies string `json:"policies"`
	Settings struct {
		Topology        string `json:"topology"`
		PhysicalNetwork string `json:"physicalNetworkName"`
		VLAN            int    `json:"vlanID"`
	} `json:"settings"`
}

// portsOf returns those of a pod's attachments to our networks that are wanted. It reads the NADs of only these, so the
// argument of isWanted has no network yet.
func (r *reader) portsOf(pod *corev1.Pod, isWanted func(*port) bool) (ports []*port) {
	if podend.Completed(pod) {
		return nil
	}
	networks, _ := podnet.AnnotationKeyOf(pod).Networks(pod) // It has no keys if it can't be read.
	for _, key := range networks.Keys() {
		e, _, err := networks.Entry(key)
		if err != nil || e.IPAMMode != podnet.IPAMTypeDHCP {
			continue
		}
		record := assess.RecordOf(pod, key, e)
		p := &port{pod: pod, nadKey: key, addresses: portaddr.Allowed(e, podnet.VMName(pod) != "", record.PortProblems)}
		p.audited = slices.DeleteFunc(seenInAuditMode(record.Audit), p.owns)
		if !isWanted(p) {
			continue
		}
		if config, _ := r.nad(p.nad()); config.AttachedByOVNKubernetes(pod, key) {
			continue
		}
		p.namedPorts = namedport.Of(pod)
		p.network = r.networkOf(p)
		ports = append(ports, p)
	}
	return ports
}

// seenInAuditMode returns the addresses that a port in audit mode is known to have sent from without a grant.
func seenInAuditMode(state audit.State) []netip.Addr {
	if !state.IsActive() {
		return nil
	}
	seen := slices.Collect(maps.Values(state.Report.Addrs))
	for _, sample := range droprules.SentSamples(state.Report) {
		if !sample.Tagged {
			seen = append(seen, sample.Source)
		}
	}
	seen = slices.DeleteFunc(seen, func(a netip.Addr) bool { return !a.IsGlobalUnicast() })
	slices.SortFunc(seen, netip.Addr.Compare)
	return slices.Compact(seen)
}

func (r *reader) networkOf(p *port) network {
	record := entry.Extra[portRecord](entry.PortRecord).Read(podnet.AnnotationKeyOf(p.pod).Value(p.pod))[p.nadKey]
	if record != nil && record.PodUID == string(podnet.UID(p.pod)) {
		on := segment.Of(record.Settings.Topology, record.Network, record.Settings.PhysicalNetwork, record.Settings.VLAN)
		return network{name: record.Network, plugin: record.Plugin, segment: on, retained: strings.Fields(record.Policies)}
	}
	config, err := r.nad(p.nad())
	conf := config.Conf
	if conf == nil {
		return network{unread: cmp.Or(err, fmt.Errorf("NetworkAttachmentDefinition %s is missing or invalid", p.nad()))}
	}
	return network{name: conf.Name, plugin: config.PluginType, segment: segment.Of(conf.Topology, conf.Name, conf.PhysicalNetworkName, conf.VLANID)}
}

func (p *port) nad() string { return podnet.NADName(p.nadKey) }

func (p *port) owns(addr netip.Addr) bool { return slices.Contains(p.addresses.Addrs(), addr) }

func (p *port) sharesNetwork(other *port) policyquery.Match {
	switch {
	case p.network.unread == nil && other.network.unread == nil:
		return policyquery.If(p.network.name == other.network.name)
	case p.nad() == other.nad():
		return policyquery.Yes
	}
	return policyquery.Maybe
}

// sharesSegment reports whether two ports, which may be nil, are known to be in one broadcast domain.
func (p *port) sharesSegment(other *port) bool {
	if p == nil || other == nil {
		return false
	}
	return p.sharesNetwork(other) == policyquery.Yes || p.network.unread == nil && p.network.segment == other.network.segment
}

// hasInSubnet reports whether an address is in a subnet of a port, which may be nil.
func (p *port) hasInSubnet(addr netip.Addr) bool {
	return p != nil && slices.ContainsFunc(p.addresses, func(a portaddr.Address) bool { return a.Prefix.Contains(addr) })
}
