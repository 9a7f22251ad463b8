// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"context"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// leafBed is a node with one NIC, behind a leaf that knows a host at addr.
type leafBed struct {
	*Prober
	nic          state.Attachment
	addr, unused netip.Addr
}

func (b leafBed) findsRival(ctx context.Context) bool {
	return b.AskForRivalOnUplinks(ctx, b.nic, b.nic.HardwareAddr(), b.addr).Answer == Yes
}

// findsRivalBeside has another test of the node broadcast a probe for the address. Each begins after its own delay.
func findsRivalBeside(own, other time.Duration) func(leafBed, context.Context) bool {
	return func(b leafBed, ctx context.Context) bool {
		time.AfterFunc(other, func() {
			_ = b.WithCapture(ctx, b.nic.Segment(), nil, func(c *Capture) { c.Send(ctx, c.AsUplink, Neighbor{Addr: b.addr}, 0) })
		})
		time.Sleep(own)
		return b.findsRival(ctx)
	}
}

func (b leafBed) findsByCapture(ctx context.Context) (isFound bool) {
	_ = b.WithCapture(ctx, b.nic.Segment(), []netip.Addr{b.addr}, func(c *Capture) {
		c.Probe(ctx, lookupPatience, c.AsStranger, Neighbor{Addr: b.addr}, 0)
		host := Neighbor{Addr: b.addr, MAC: c.LookUp(ctx, lookupPatience, b.addr)}
		isFound = c.Probe(ctx, lookupPatience, c.AsStranger, host, 0) != nil
	})
	return isFound
}

func (b leafBed) findsConflict(ctx context.Context) bool {
	return b.AskForRival(ctx, b.nic, b.nic.HardwareAddr(), b.addr).Answer == Yes
}

func (b leafBed) findsHolder(ctx context.Context) bool {
	return b.AskNetwork(ctx, NetworkQuestion{NIC: b.nic, Addr: b.addr, HasHolder: true}).Answer == Yes
}

func (b leafBed) findsGateway(ctx context.Context) bool {
	return b.AskNetwork(ctx, NetworkQuestion{NIC: b.nic, Addr: b.unused, HasHolder: true, Gateway: b.addr}).Answer == No
}

func (b leafBed) findsNeighbor(ctx context.Context) bool {
	err := b.withNodePort(ctx, b.nic, func(link *rawlink.Link) error {
		mac, err := b.Locate(ctx, link, b.nic.Segment(), b.addr)
		if err != nil {
			return err
		}
		return Confirm(ctx, link, Neighbor{Addr: b.addr, MAC: mac})
	})
	return err == nil
}

// TestSlowLeafRevivesNoHost has a leaf whose reply to a broadcast arrives while the host is asked by unicast.
func TestSlowLeafRevivesNoHost(t *testing.T) {
	for name, finds := range map[string]func(leafBed, context.Context) bool{
		"rival":                     leafBed.findsRival,
		"rival after another test":  findsRivalBeside(100*time.Millisecond, 0),
		"rival during another test": findsRivalBeside(0, 500*time.Millisecond),
		"capture":                   leafBed.findsByCapture,
		"conflict":                  leafBed.findsConflict,
		"holder":                    leafBed.findsHolder,
		"gateway":                   leafBed.findsGateway,
		"neighbor":                  leafBed.findsNeighbor,
	} {
		t.Run(name, func(t *testing.T) {
			for delay := time.Duration(0); delay < 2*time.Second; delay += 70 * time.Millisecond {
				for _, isAlive := range []bool{true, false} {
					synctest.Test(t, func(t *testing.T) {
						if got := finds(newLeafBed(delay, isAlive), t.Context()); got != isAlive {
							t.Errorf("behind a leaf that takes %v, the host counts as alive: %t, want %t", delay, got, isAlive)
						}
					})
				}
			}
		})
	}
}

func newLeafBed(delay time.Duration, isAlive bool) leafBed {
	s := simnet.New(1, simnet.Noise{})
	node := s.AddNode("node1")
	node.AddPort("port")
	s.SuppressARP(simnet.Leaf{ProbeDelay: delay}, node)
	host := s.AddHost(s.NewMAC())
	host.AddAddr(s.NewAddr())
	time.Sleep(time.Second)
	host.SetPaused(!isAlive)
	nic := state.Attachment{HostIfName: "port", OnNetwork: state.OnNetwork{MAC: s.NewMAC().String(), PhysicalNetwork: "physnet"}}
	return leafBed{Prober: New(node.Links()), nic: nic, addr: host.Addr(), unused: s.NewAddr()}
}
