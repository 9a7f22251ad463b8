// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package conncheck

import (
	"cmp"
	"errors"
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
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/connrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/droprules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/namedport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/segment"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policyquery"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// end is one address of a Target.
type end struct {
	// addr is the zero value for a workload that the user may not read. Only its namespace is known then.
	addr      netip.Addr
	namespace string
	// port is nil for an outside host, and if unread is set.
	port   *port
	unread error

	isShared, isOnlyAudited bool
	// beside is a port in audit mode that has used the address of this outside host. Both are taken to be equally near.
	beside *port
}

func (e end) endpoint() connrules.Endpoint {
	if e.port == nil {
		return connrules.Endpoint{Address: e.addr, Namespace: e.namespace}
	}
	pod := e.port.pod
	return connrules.Endpoint{Address: e.addr, Namespace: pod.Namespace, Pod: pod.Name, VM: podnet.VMName(pod), Node: pod.Spec.NodeName, Network: e.port.nadKey}
}

func (e end) hasPort() bool { return e.port != nil }

func endsOfPorts(ports []*port) (ends []end) {
	for _, p := range ports {
		for _, a := range p.addresses {
			if !a.Addr().IsLinkLocalUnicast() {
				ends = append(ends, end{addr: a.Addr(), port: p, isShared: a.IsShared()})
			}
		}
		for _, addr := range p.audited {
			// Audit mode also reports the frames that a NIC sends with the address of another.
			if !slices.ContainsFunc(ports, func(other *port) bool { return other.owns(addr) }) {
				ends = append(ends, end{addr: addr, port: p, isOnlyAudited: true})
			}
		}
	}
	return ends
}

// endsWith returns the ends among some pods that have an address. Of a VM that migrates, only the guest's present pod counts.
func (r *reader) endsWith(pods []*corev1.Pod, addr netip.Addr) (ends []end) {
	for _, pod := range pods {
		ports := r.portsOf(pod, func(p *port) bool { return p.owns(addr) || slices.Contains(p.audited, addr) })
		if len(ports) == 0 {
			continue
		}
		if _, elsewhere := podnet.AnnotationKeyOf(pod).Elsewhere(pod, pods); !elsewhere {
			ends = append(ends, endsOfPorts(ports)...)
		}
	}
	return slices.DeleteFunc(ends, func(e end) bool { return e.addr != addr })
}

// endsOf returns the ends that a target can stand for. It returns none for an address that no visible pod has.
func (r *reader) endsOf(t Target) ([]end, error) {
	switch {
	case t.Unread != nil:
		return []end{{namespace: t.Namespace, unread: t.Unread}}, nil
	case t.Pod == nil:
		return r.endsWith(r.visiblePods().pods, t.Address), nil
	}
	ends := endsOfPorts(r.portsOf(t.Pod, func(*port) bool { return true }))
	if len(ends) == 0 {
		return nil, fmt.Errorf("pod %s/%s has no address on a DHCP network; trace it without --to to see why", t.Pod.Namespace, t.Pod.Name)
	}
	return ends, nil
}

// chooseHolders returns what an address stands for in a connection with some peers, given the ends that have it.
//
// A workload in audit mode can send from any address, so an owner outranks it, even one that the user can't see. For
// the peers in other namespaces, its frames don't rule out an outside host either.
// Separate segments can use the same subnet, so an owner on another segment doesn't rule out a further host on the peer's own.
func (r *reader) chooseHolders(addr netip.Addr, holders, peers []end) []end {
	owners := slices.DeleteFunc(slices.Clone(holders), func(e end) bool { return e.isOnlyAudited })
	if len(owners) > 0 && shortest(pathsBetween(peers, owners)) != sameSubnet {
		return owners
	}
	if err := r.visiblePods().err; err != nil {
		return append(owners, end{addr: addr, unread: fmt.Errorf("%s may belong to a workload: %w", addr, err)})
	}
	outside := end{addr: addr}
	for _, p := range pathsBetween(peers, holders) {
		if !p.from.port.sharesSegment(p.to.port) {
			continue
		}
		if p.from.port.pod.Namespace == p.to.port.pod.Namespace {
			return holders
		}
		outside.beside = p.to.port
	}
	return append(holders, outside)
}

// paths returns the most direct pairs of addresses between two targets. The hosts' routes are not known, so there can be several.
func (r *reader) paths(q Question) ([]path, error) {
	sources, sourceErr := r.endsOf(q.From)
	destinations, destinationErr := r.endsOf(q.To)
	if err := cmp.Or(sourceErr, destinationErr); err != nil {
		return nil, err
	}
	chosen := &sources
	if !slices.ContainsFunc(sources, end.hasPort) {
		chosen = &destinations
	}
	if q.UsesNetwork != nil {
		*chosen = slices.DeleteFunc(*chosen, func(e end) bool { return e.hasPort() && !q.UsesNetwork(e.port.nadKey) })
		if len(*chosen) == 0 {
			return nil, ErrNotOnNetwork
		}
	}
	if q.From.Address.IsValid() {
		sources = r.chooseHolders(q.From.Address, sources, destinations)
	}
	if q.To.Address.IsValid() {
		destinations = r.chooseHolders(q.To.Address, destinations, sources)
	}
	paths := pathsBetween(sources, destinations)
	if len(paths) == 0 {
		return nil, fmt.Errorf("the source has %s and the destination has %s, which are of different IP versions", sources[0].addr, destinations[0].addr)
	}
	if !slices.ContainsFunc(paths, path.mayHavePolicies) {
		return nil, fmt.Errorf("no workload on a DHCP network has %s or %s", q.From.Address, q.To.Address)
	}
	paths = slices.DeleteFunc(paths, path.isLocal)
	if len(paths) == 0 {
		return nil, errors.New("both ends are the same workload, and no policy applies to its connections to itself")
	}
	least := shortest(paths)
	return slices.DeleteFunc(paths, func(p path) bool { return p.distance() > least }), nil
}

// ErrNotOnNetwork says that Question.UsesNetwork has left no attachment.
var ErrNotOnNetwork = errors.New("the workload has no address on that network")

type path struct{ from, to end }

// pathsBetween returns the pairs of ends that may have the same version of IP.
func pathsBetween(sources, destinations []end) (paths []path) {
	for _, from := range sources {
		for _, to := range destinations {
			if !from.addr.IsValid() || !to.addr.IsValid() || from.addr.Is4() == to.addr.Is4() {
				paths = append(paths, path{from, to})
			}
		}
	}
	return paths
}

func (p path) mayHavePolicies() bool {
	return p.from.hasPort() || p.to.hasPort() || p.from.unread != nil || p.to.unread != nil
}

// isLocal reports whether a path's packets never leave their workload.
func (p path) isLocal() bool {
	from, to := p.from.endpoint(), p.to.endpoint()
	isSamePod := from.Pod != "" && from.Namespace == to.Namespace && from.Pod == to.Pod
	return isSamePod || from.Address.IsValid() && from.Address == to.Address
}

// distance says how directly the ends of a path are connected.
type distance int

const (
	sameSegment distance = iota
	sameSubnet
	routed
)

func (p path) distance() distance {
	switch {
	case cmp.Or(p.from.port, p.from.beside).sharesSegment(cmp.Or(p.to.port, p.to.beside)):
		return sameSegment
	case p.from.port.hasInSubnet(p.to.addr), p.to.port.hasInSubnet(p.from.addr):
		return sameSubnet
	}
	return routed
}

func shortest(paths []path) distance {
	least := routed
	for _, p := range paths {
		least = min(least, p.distance())
	}
	return least
}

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
