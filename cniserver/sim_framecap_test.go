// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/addqueue"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	// advisedFrameCap is from docs/getting-started/network-team.md.
	advisedFrameCap = 12
	// kubeletTimeout is how long the kubelet waits for a sandbox, which is twice its runtimeRequestTimeout.
	kubeletTimeout = 4 * time.Minute
	// defaultAddTimeout is the default of --add-timeout.
	defaultAddTimeout = 45 * time.Second
)

// podStarter plays the kubelet and Multus for pods of the guests' namespace. Their ADDs pass the node's queues, and have all of
// a pod's exchanges with the network. They leave out the steps that need a kernel.
type podStarter struct {
	s         *simulation
	queues    *addqueue.Queues
	sandboxes atomic.Int64
	// started counts the pods that have got all their networks, and timedOut the sandboxes that the kubelet has given up.
	started, timedOut atomic.Int64
}

// capFrames restarts the daemon with a cap.
func (s *simulation) capFrames(limit int) *podStarter {
	s.stopDaemon()
	s.frameCap = limit
	s.startDaemon()
	return &podStarter{s: s, queues: addqueue.New()}
}

// run starts pods at once, each with one NIC for each of the networks. If keepsStarting is set, each pod is followed by another.
func (p *podStarter) run(pods int, networks []string, keepsStarting bool) {
	p.s.inBackground(framebudget.NewContext(p.s.t.Context(), p.s.daemon.frames), func(ctx context.Context) error {
		var starts sync.WaitGroup
		for range pods {
			var macs []net.HardwareAddr
			for range networks {
				macs = append(macs, p.s.NewMAC())
			}
			starts.Go(func() {
				for ctx.Err() == nil {
					if p.startSandbox(ctx, networks, macs) && !keepsStarting {
						return
					}
				}
			})
			time.Sleep(time.Millisecond)
		}
		starts.Wait()
		<-ctx.Done()
		return nil
	})
}

func (p *podStarter) startSandbox(ctx context.Context, networks []string, macs []net.HardwareAddr) (ok bool) {
	limited, cancel := context.WithTimeout(ctx, kubeletTimeout)
	defer cancel()
	sandbox := fmt.Sprint("sandbox", p.sandboxes.Add(1))
	for i, network := range networks {
		a := state.Attachment{
			ContainerID: sandbox, IfName: network, HostIfName: sandbox + network, Namespace: "ns",
			OnNetwork: state.OnNetwork{Network: network, MAC: macs[i].String(), PhysicalNetwork: "physnet"},
		}
		if err := p.add(limited, a); err != nil {
			if limited.Err() == context.DeadlineExceeded {
				p.timedOut.Add(1)
			}
			time.Sleep(time.Second)
			return false
		}
	}
	p.started.Add(1)
	return true
}

func (p *podStarter) add(ctx context.Context, a state.Attachment) error {
	ctx, cancel := p.queues.WithTimeout(ctx, a.ContainerID, defaultAddTimeout)
	defer cancel()
	leave, err := p.queues.WaitForTurn(ctx, a.Namespace+"/"+a.Network)
	if err != nil {
		return err
	}
	defer leave()
	ctx = a.WithFrameBudget(ctx)
	p.s.node.AddPort(a.HostIfName)
	defer p.s.node.RemovePort(a.HostIfName) // The pod sends nothing later, and each port makes every broadcast dearer.
	link, _, err := p.s.node.Links().AsWorkload(a, rawlink.Options{})
	if err != nil {
		return err
	}
	defer link.Close()
	lease, err := dhcp.Acquire(ctx, (*dhcp.Link)(link), dhcp.Config{HardwareAddr: a.HardwareAddr()})
	if err != nil {
		return err
	}
	if _, _, err := probe.AwaitNextHop(ctx, (*dhcp.Link)(link), lease); err != nil {
		return err
	}
	return rawlink.SendOnce(ctx, link, ether.ARPRequest(a.HardwareAddr(), lease.Addr.Addr(), lease.Addr.Addr()))
}

// checkFrameCap fails if the node has sent more frames in any second since the last TakeFrames than the cap allows.
func (s *simulation) checkFrameCap() {
	s.t.Helper()
	sent := slices.DeleteFunc(s.node.TakeFrames(), func(f simnet.Frame) bool { return !f.IsOutgoing })
	for i := s.frameCap; i < len(sent); i++ {
		if sent[i].At.Sub(sent[i-s.frameCap].At) < time.Second {
			s.t.Fatalf("more than %d frames in the second before %v", s.frameCap, sent[i].At)
		}
	}
}

// TestPromisedFailoverWhilePodsStart is like the time after another node's failure. The holder stops just as the pods begin
// to start, or while they do.
func TestPromisedFailoverWhilePodsStart(t *testing.T) {
	for name, newPair := range failoverPairs {
		t.Run(name, func(t *testing.T) {
			simulate(t, 4, failoverNoise, func(s *simulation) {
				pods := s.capFrames(advisedFrameCap)
				pair := newPair(s)
				s.waitUpTo(30 * time.Second)
				pods.run(40, []string{"lan"}, true)
				if s.random.IntN(2) == 0 {
					s.waitUpTo(5 * time.Second)
				}
				pair.becomeMaster()
				if s.random.IntN(2) == 0 {
					s.waitUpTo(4 * time.Second)
				}
				s.failOver(pair)
			})
		})
	}
}

func TestAdoptionWhilePodsKeepStarting(t *testing.T) {
	simulate(t, 2, failoverNoise, func(s *simulation) {
		pods := s.capFrames(advisedFrameCap)
		addr := s.NewAddr()
		w := s.attachGuest(func(a *state.Attachment) {
			a.Adoption = &podnet.Adoption{Open: true, Ranges: []podnet.AdoptionRange{{First: addr, Last: addr, Gateway: s.Gateway.Addr(), PerNIC: 1}}}
		})
		s.rejectARPFrom(addr)
		pods.run(40, []string{"lan"}, true)
		time.Sleep(5 * time.Second)
		w.AddAddr(addr)
		s.within(promisedFailover, "the claim", func() bool { return slices.Contains(s.entryOf(w).Claims.Addrs, addr) })
		before := pods.started.Load()
		s.within(5*time.Second, "the start of further pods", func() bool { return pods.started.Load() > before })
	})
}

// TestPodsWithSeveralNICsStartUnderLowCap has more frames than the cap lets pass while the kubelet waits for a sandbox.
func TestPodsWithSeveralNICsStartUnderLowCap(t *testing.T) {
	const limit, count, framesOfADD = 5, 80, 4
	networks := []string{"red", "green", "blue", "white"}
	simulate(t, 1, simnet.Noise{}, func(s *simulation) {
		pods := s.capFrames(limit)
		s.node.TakeFrames()
		pods.run(count, networks, false)
		// The cap's second has a tenth in reserve, and a quarter more is allowed for probes and for the pods that begin again.
		needed := time.Duration(count*len(networks)*framesOfADD) * time.Second / limit
		s.within(needed*135/100, "the start of all pods", func() bool { return pods.started.Load() == count })
		if got := pods.timedOut.Load(); got > 0 {
			s.t.Errorf("the kubelet has given up %d sandboxes before an ADD has said why", got)
		}
		s.checkFrameCap()
	})
}
