// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package trace

import (
	"context"
	"encoding/json"
	"net/http"
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/tracesocket"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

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
	// Request asks the controller whether a grant could give the attachment these addresses and privileges.
	Request *podnet.Static `json:"request,omitempty"`
	// Network is set if the question is about the whole network. Pod is NoPod then.
	Network *NetworkQuestion `json:"network,omitempty"`
}

// Overlay is what the daemons need to know about a layer2 or layer3 network.
type Overlay struct {
	// Network is its name.
	Network string `json:"network"`
	// Hop is the station on the uplink to which its router sends what is for the DHCP server.
	Hop netip.Addr `json:"hop"`
	// Router is the pods' gateway, and NextHop the router's own. Older commands leave them out.
	Router  netip.Addr `json:"router,omitzero"`
	NextHop netip.Addr `json:"nextHop,omitzero"`
	// Topology is empty for layer2. A layer3 network has a router on each node, so its Router is empty.
	Topology string `json:"topology,omitempty"`
}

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
	// MTU is the network's. The node tests the way to the site unless it is 0.
	MTU int `json:"mtu,omitempty"`
}

// NoPod is the Pod of a Question about a whole network.
const NoPod = evidence.NoPod

// Locate sets the fields that say where the network is.
func (q *Question) Locate(conf *podnet.NetConf) {
	located := convert[evidence.Question](q)
	located.Locate(conf)
	q.IPv6Only = located.IPv6Only
	q.StaticOnly = located.StaticOnly
	q.Overlay = convert[*Overlay](located.Overlay)
	q.PhysicalNetwork = located.PhysicalNetwork
	q.VLAN = located.VLAN
}

// ExpectsServer reports whether the network should have a DHCPv4 server.
func (q Question) ExpectsServer() bool { return convert[evidence.Question](q).ExpectsServer() }

// Check returns an error if the question is not valid.
func (q Question) Check() error { return convert[evidence.Question](q).Check() }

// Path is where daemons answer questions on their unix sockets: by POST, in JSON.
const Path = tracesocket.Path

// Handler returns an HTTP handler that answers questions.
func Handler[A Node | Controller](answer func(context.Context, Question) A) http.Handler {
	return tracesocket.Handler(func(ctx context.Context, q evidence.Question) A { return answer(ctx, convert[Question](q)) })
}

// Ask asks the daemon that listens on a unix socket. It returns the answer without decoding it.
func Ask(ctx context.Context, socket string, q Question) (json.RawMessage, error) {
	return tracesocket.Ask(ctx, socket, convert[evidence.Question](q))
}
