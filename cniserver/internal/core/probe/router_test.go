// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"context"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// serveAsRouter answers one router solicitation by unicast, once one of its own solicitations has been answered. It reports that.
func serveAsRouter(ctx context.Context, link *rawlink.Link, solicitations int) (hasResolved bool) {
	mac := link.HardwareAddr()
	own := ether.LinkLocal(mac)
	query := neigh.Query{SenderMAC: mac, SenderIP: own}
	_ = rawlink.Await(ctx, link, time.Minute, func(frame []byte) bool {
		message, from, ok := ether.IPPayload(frame, ether.ProtocolICMPv6)
		query.Target = from
		return ok && message[0] == ether.RouterSolicitation
	})
	for range solicitations {
		_ = link.Send(query.RequestFrame())
		if rawlink.Await(ctx, link, time.Second, query.HandleFrame) != nil {
			continue
		}
		advertisement := append([]byte{ether.RouterAdvertisement}, make([]byte, 15)...)
		_ = link.Send(ether.IPFrame(mac, query.TargetMAC, own, query.Target, ether.ProtocolICMPv6, 255, advertisement, 2))
		_ = rawlink.Await(ctx, link, time.Minute, func(frame []byte) bool {
			neigh.AnswerSolicitation(ctx, link, mac, frame)
			return false
		})
		return true
	}
	return false
}

func TestRouterCanResolveItsSolicitor(t *testing.T) {
	patience := Patience{Tries: 2, Wait: time.Second}
	asNode := func(ctx context.Context, p *Prober, mac net.HardwareAddr) (router Neighbor, err error) {
		err = p.WithNodeSender(ctx, state.Segment{}, mac, func(s *NodeSender) { router, _ = s.FindRouter(ctx, patience) })
		return router, err
	}
	asWorkload := func(ctx context.Context, p *Prober, mac net.HardwareAddr) (router Neighbor, err error) {
		a := state.Attachment{HostIfName: "workload"}
		a.MAC = mac.String()
		err = p.WithSender(a, netip.MustParsePrefix("2001:db8::5/64"), func(s *Sender) {
			router, _ = s.Resolve(ctx, patience, netip.IPv6LinkLocalAllRouters())
		})
		return router, err
	}
	for name, test := range map[string]struct {
		find          func(context.Context, *Prober, net.HardwareAddr) (Neighbor, error)
		solicitations int
		isAnswered    bool
	}{
		"the node":                              {asNode, 1, true},
		"a workload without the address":        {asWorkload, 3, true},
		"a workload that may answer for itself": {asWorkload, 1, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			budget, err := framebudget.New(0, nil)
			if err != nil {
				t.Fatal(err)
			}
			ctx := framebudget.For(framebudget.NewContext(t.Context(), budget), "physnet", "")
			segment := simnet.New(1, simnet.Noise{})
			node := segment.AddNode("node1")
			node.AddPort("workload")
			other := segment.AddNode("router")
			other.AddPort("router")
			a := state.Attachment{HostIfName: "router"}
			a.MAC = segment.NewMAC().String()
			link, _, err := other.Links().AsWorkload(a, rawlink.Options{Filter: replyFilter()})
			if err != nil {
				t.Fatal(err)
			}
			defer link.Close()
			hasResolved := make(chan bool)
			go func() { hasResolved <- serveAsRouter(ctx, link, test.solicitations) }()
			router, err := test.find(ctx, New(node.Links()), segment.NewMAC())
			if isAnswered := <-hasResolved; err != nil || isAnswered != test.isAnswered || (router.MAC != nil) != test.isAnswered {
				t.Errorf("%s: found %v with the error %v; the router was answered: %t", name, router, err, isAnswered)
			}
		})
	}
}
