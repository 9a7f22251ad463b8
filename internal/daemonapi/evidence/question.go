// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package evidence

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"k8s.io/apimachinery/pkg/api/validate/content"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/segment"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// AuditQuestion asks a node about its ports with findings, or a controller about Requests.
type AuditQuestion struct {
	// Namespace and Pods narrow the question if they are set.
	Namespace string         `json:"namespace,omitempty"`
	Pods      []string       `json:"pods,omitempty"`
	Requests  []GrantRequest `json:"requests,omitempty"`
}

// Question returns q as a Question about no pod.
func (q AuditQuestion) Question() Question {
	return Question{Namespace: NoPod, Pod: NoPod, NADKey: NoPod + "/" + NoPod, Audit: &q}
}

// Concerns reports whether the question is about a pod.
func (q AuditQuestion) Concerns(namespace, pod string) bool {
	return (q.Namespace == "" || q.Namespace == namespace) && (len(q.Pods) == 0 || slices.Contains(q.Pods, pod))
}

// GrantRequest asks whether a grant could give an attachment an address or a privilege.
type GrantRequest struct {
	Namespace string        `json:"namespace"`
	Pod       string        `json:"pod"`
	NADKey    string        `json:"nadKey"`
	Static    podnet.Static `json:"static"`
}

// Question asks a daemon about one attachment of a pod.
type Question struct {
	Namespace string `json:"namespace"`
	Pod       string `json:"pod"`
	NADKey    string `json:"nadKey"`
	// Interface is the interface that the pod's network selection names for the attachment; "" if it names none.
	Interface string `json:"interface,omitempty"`
	// PhysicalNetwork and VLAN say where the network is outside the node. If
	// PhysicalNetwork is empty, the daemon doesn't look there.
	PhysicalNetwork string `json:"physicalNetwork,omitempty"`
	VLAN            int    `json:"vlan,omitempty"`
	// Overlay is set for a layer2 network, and then PhysicalNetwork is empty.
	Overlay *Overlay `json:"overlay,omitempty"`
	// IPv6Only says that the network has no IPv4, so that the daemon doesn't look for DHCPv4 servers.
	IPv6Only bool `json:"ipv6Only,omitempty"`
	// StaticOnly says that the network has IPv4 but no DHCPv4 server, so that the daemon doesn't look for one.
	StaticOnly bool `json:"staticOnly,omitempty"`
	// Packet makes the node send a DHCPINFORM and an ICMP echo request from the pod's interface.
	Packet bool `json:"packet,omitempty"`
	// Request asks the controller whether a grant could give the attachment these addresses and privileges. A node that
	// doesn't have the attachment asks who else has the addresses.
	Request *podnet.Static `json:"request,omitempty"`
	// Network is set if the question is about the whole network. Pod is NoPod then.
	Network *NetworkQuestion `json:"network,omitempty"`
	// Audit is set if the question is that of the audit command. The answer then has only its field Audit.
	Audit *AuditQuestion `json:"audit,omitempty"`
	// Relay is set if the question is for a gateway node's uplink. The answer then has only its field Relayed.
	Relay *RelayQuestion `json:"relay,omitempty"`
	// OnlyDependencies asks only for what the daemon answers from memory: Dependencies, Unchecked, and a controller's role and lag.
	OnlyDependencies bool `json:"onlyDependencies,omitempty"`
	// ForHealth adds what takes the leading controller some work: it checks ovn-northd, and lists the NADs' problems in ObjectProblems.
	ForHealth bool `json:"forHealth,omitempty"`
}

// DependenciesQuestion asks either daemon for its dependencies.
func DependenciesQuestion() Question {
	return Question{Namespace: NoPod, Pod: NoPod, NADKey: NoPod + "/" + NoPod, OnlyDependencies: true}
}

// Overlay is what the daemons need to know about a layer2 or layer3 network.
type Overlay struct {
	// Network is its name.
	Network string `json:"network"`
	// Hop is the station on the uplink to which its router sends what is for the DHCP server.
	Hop netip.Addr `json:"hop"`
	// Router is the pods' gateway, and NextHop the router's own.
	Router  netip.Addr `json:"router,omitzero"`
	NextHop netip.Addr `json:"nextHop,omitzero"`
	// Topology is empty for layer2. A layer3 network has a router on each node, so its Router is empty.
	Topology string `json:"topology,omitempty"`
}

// Segment returns the network's segment.
func (o *Overlay) Segment() segment.Segment {
	return segment.Segment{Overlay: o.Network, IsLayer3: o.Topology == podnet.TopologyLayer3}
}

// Locate sets the fields that say where the network is.
func (q *Question) Locate(conf *podnet.NetConf) {
	q.IPv6Only = conf.DHCP.IPv6Only()
	q.StaticOnly = conf.DHCP.StaticOnly()
	if router, ok := topology.RouterOf(conf, ""); ok {
		q.Overlay = &Overlay{Network: conf.Name, Hop: router.FirstHop(), Router: router.Gateway.Addr(), NextHop: router.NextHop}
		if conf.Topology == podnet.TopologyLayer3 {
			q.Overlay.Topology = conf.Topology
		}
		return
	}
	q.PhysicalNetwork, q.VLAN = conf.PhysicalNetworkName, conf.VLANID
}

// ExpectsServer reports whether the network should have a DHCPv4 server.
func (q Question) ExpectsServer() bool { return !q.IPv6Only && !q.StaticOnly }

// Check returns an error if the question is not valid.
func (q Question) Check() error {
	for field, value := range map[string]string{"namespace": q.Namespace, "pod": q.Pod, "nadKey": q.NADKey} {
		if value == "" || len(value) > 512 {
			return fmt.Errorf("question: field %s: invalid value %q", field, value)
		}
	}
	if len(content.IsPathSegmentName(q.Namespace)) > 0 || len(content.IsPathSegmentName(q.Pod)) > 0 {
		return fmt.Errorf("question: %s/%s is not the name of a pod", q.Namespace, q.Pod)
	}
	if q.VLAN < 0 || q.VLAN > 4094 {
		return errors.New("question: field vlan: must be between 0 and 4094")
	}
	if n := q.Network; n != nil && (n.Offered.Is6() || n.Neighbor.Is6()) {
		return fmt.Errorf("question: field network: offered and neighbor must be IPv4 addresses, but are %q and %q", n.Offered, n.Neighbor)
	}
	if o := q.Overlay; o != nil && (o.Network == "" || !o.Hop.Is4()) {
		return fmt.Errorf("question: field overlay: needs a network and an IPv4 hop, but has %q and %q", o.Network, o.Hop)
	}
	return nil
}

// NoPod is the Pod of a Question about a whole network. No pod has this name.
const NoPod = "(none)"

// NetworkQuestion makes a Question one about a whole network. On a gateway node of a layer2 network, the Question has
// the uplink's PhysicalNetwork and VLAN besides its Overlay.
type NetworkQuestion struct {
	// Name is the network's name.
	Name string `json:"name"`
	// NoNodePort says that the node has no port on a layer2 network, and so can't look for its DHCP server.
	NoNodePort bool `json:"noNodePort,omitempty"`
	// Client numbers the DHCP client that the node poses as. Nodes that ask at the same time have different numbers.
	Client int `json:"client,omitempty"`
	// Offered is the address that a server has offered to another node. The node asks for the same one.
	Offered netip.Addr `json:"offered,omitzero"`
	// Neighbor is a host on the VLAN. The node sends it an ARP probe unless a DHCP server has answered on the VLAN.
	Neighbor netip.Addr `json:"neighbor,omitzero"`
	// OfferedGateway is the gateway that a server has named to another node.
	OfferedGateway netip.Addr `json:"offeredGateway,omitzero"`
	// OtherVLANs makes the node fill in Node.Elsewhere if no DHCP server answers.
	OtherVLANs bool `json:"otherVLANs,omitempty"`
	// MTU is the network's. The node tests the way to the site unless it is 0.
	MTU int `json:"mtu,omitempty"`
}
