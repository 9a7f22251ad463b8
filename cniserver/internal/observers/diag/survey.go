// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package diag

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/keylock"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpreply"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	// discoverTimeout is how long DHCP servers have to answer the DISCOVER with which the node looks for them. Some take
	// three seconds to find out whether an address is free.
	discoverTimeout = 3500 * time.Millisecond
	// probeCacheTTL is how long the result of a search for DHCP servers or a gateway is cached, so that frequent trace
	// commands don't load the servers.
	probeCacheTTL = 2 * time.Second
	// maxOtherVLANs is how many VLANs are searched for DHCP servers when none answers on the network's own VLAN.
	maxOtherVLANs = 8
)

// networkProber finds out which DHCP servers and gateways answer on the node's VLANs and overlays.
type networkProber struct {
	clusterID string
	vswitch   *vswitch.Switch
	node      string
	locks     keylock.Locks // by network
	known     sync.Map      // segment to evidence.Servers, for probeCacheTTL
}

// dhcpServersOn returns the DHCP servers that answer on a segment. It asks through the node's own port on that segment.
func (s *networkProber) dhcpServersOn(ctx context.Context, on state.Segment) evidence.Servers {
	unlock, err := s.locks.Lock(ctx, on.String(), nil)
	if err != nil {
		return evidence.Servers{Error: err.Error()}
	}
	defer unlock()
	if known, ok := s.known.Load(on); ok {
		return known.(evidence.Servers)
	}
	found := s.survey(ctx, on, surveyClient(on))
	if found.Error == "" {
		s.known.Store(on, found)
		time.AfterFunc(probeCacheTTL, func() { s.known.Delete(on) })
	}
	return found
}

// survey returns the DHCP servers that answer a client with the node's MAC address. A layer2 network relays to only one server,
// and migrations wait for its answer, so there the first offer ends the survey.
func (s *networkProber) survey(ctx context.Context, on state.Segment, client dhcp.Config) (found evidence.Servers) {
	err := s.withNodeLink(ctx, on, func(ctx context.Context, link *dhcp.Link) error {
		ctx, stop := context.WithTimeout(ctx, discoverTimeout)
		defer stop()
		ctx = dhcpreply.Observe(ctx, func(reply dhcpreply.Reply) {
			if on.IsRouted() && reply.Addr.IsValid() {
				stop()
			}
		})
		client.HardwareAddr = link.HardwareAddr()
		answers, err := dhcp.ListServersForClient(ctx, link, client)
		for _, a := range answers {
			found.Servers = append(found.Servers, evidence.Server{Address: a.Server, MAC: a.SenderMAC, Offer: a.Offer, Gateway: a.Gateway, MTU: a.MTU})
		}
		return err
	})
	found.Error = errorText(err)
	return found
}

// surveyClient returns the DHCP client that looks for servers. On layer2, all nodes share one identifier. Each migration asks there,
// and a server that holds an offered address back for one node must not treat the other differently.
func surveyClient(on state.Segment) (client dhcp.Config) {
	if on.IsRouted() {
		client.ClientID = []byte("\x00ovn-dhcp-ipam-survey")
	}
	return client
}

// probeSourceMAC returns the MAC address from which the node looks for DHCP servers and gateways on a VLAN or overlay.
func (s *networkProber) probeSourceMAC(on state.Segment) net.HardwareAddr {
	return podnet.DeriveMAC(s.clusterID, s.node, on.PhysicalNetwork, fmt.Sprint("survey of ", on.VLAN))
}

// dhcpServersOnOtherVLANs returns the DHCP servers on other VLANs of a physical network, by VLAN. It asks
// untagged, and on the VLANs that attachments of the node use.
func (s *networkProber) dhcpServersOnOtherVLANs(ctx context.Context, but state.Segment, attachments map[string]state.Attachment) map[int]evidence.Servers {
	vlans := map[int]bool{0: true}
	for _, a := range attachments {
		if on := a.Segment(); on.PhysicalNetwork == but.PhysicalNetwork && len(vlans) < maxOtherVLANs {
			vlans[on.VLAN] = true
		}
	}
	delete(vlans, but.VLAN)
	var mu sync.Mutex
	var all panics.Group
	found := map[int]evidence.Servers{}
	for vlan := range vlans {
		all.Go(func() {
			if there := s.dhcpServersOn(ctx, state.Segment{PhysicalNetwork: but.PhysicalNetwork, VLAN: vlan}); len(there.Servers) > 0 {
				mu.Lock()
				defer mu.Unlock()
				found[vlan] = there
			}
		})
	}
	all.Wait()
	return found
}
