// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/seed"
)

func onSimSite(t *testing.T, play func(*simSite)) {
	seed.Each(t, 3, func(t *testing.T, chosen uint64) {
		synctest.Test(t, func(t *testing.T) { play(newSimSite(t, chosen)) })
	})
}

func asUsual(*state.Attachment) {}

func withoutGateway(a *state.Attachment) { a.Static.Grant.Gateway = netip.Addr{} }

func anyFrame(simnet.Frame) bool { return true }

// checkHarm checks the reason of a problem that is no mere note, and a part of its message. The reason is "" for none.
func (s *simSite) checkHarm(reason, text string, workloads ...*simWorkload) {
	s.t.Helper()
	for _, w := range workloads {
		r, _ := s.monitor.ResultOf(w.record)
		got := r.Problem.Reason
		if r.Problem.Advisory {
			got = ""
		}
		if got != reason || !strings.Contains(r.Problem.Message, text) {
			s.t.Errorf("%s has the result %+v, want the harm %q with %q", w.record.Pod, r, reason, text)
		}
	}
}

func TestEachSubnetHasItsOwnVerdict(t *testing.T) {
	onSimSite(t, func(s *simSite) {
		prefix := netip.MustParsePrefix("10.2.0.0/24")
		gateways := []*simnet.Host{s.Gateway, s.AddHost(s.NewMAC(), prefix.Addr().Next())}
		gateways[1].SetReachableTime(time.Hour)
		workloads := []*simWorkload{s.attach(asUsual), s.attach(func(a *state.Attachment) {
			a.Static = &podnet.Static{Addrs: []netip.Addr{gateways[1].Addr().Next()}, Grant: &podnet.Grant{Subnet: prefix, Gateway: gateways[1].Addr()}}
		})}
		s.restart()
		time.Sleep(time.Minute)
		s.takeProbes()
		time.Sleep(10 * time.Minute)
		s.checkRate(s.takeProbes(), probesPerHealthyMinute, time.Minute)

		for i, gateway := range gateways {
			gateway.SetPaused(true)
			time.Sleep(90 * time.Second)
			s.checkHarm(podevent.GatewaySilent, "cause: "+finding.GatewayDown.Text, workloads[i])
			s.checkHarm("", "", workloads[1-i])
			gateway.SetPaused(false)
			time.Sleep(90 * time.Second)
			s.checkVerdicts(sitereport.Reachable, workloads...)
		}
		s.node.Drop(anyFrame)
		time.Sleep(time.Minute)
		s.checkHarm(podevent.SiteUnreachable, "the cause is one of", workloads...)
	})
}

func TestDeadGatewayHarmsOnlyItsUsers(t *testing.T) {
	onSimSite(t, func(s *simSite) {
		local := s.attach(withoutGateway)
		user := s.attach(asUsual)
		s.restart()
		time.Sleep(time.Minute)
		s.checkVerdicts(sitereport.Reachable, local, user)
		s.Gateway.SetPaused(true)
		time.Sleep(time.Minute)
		s.checkHarm(podevent.SiteUnreachable, "the cause is one of", user)
		s.checkHarm("", "", local)
	})
}

func TestDHCPServerTellsDeadGatewayFromBlockedPort(t *testing.T) {
	onSimSite(t, func(s *simSite) {
		s.server = s.AddHost(s.NewMAC(), s.NewAddr()).Addr()
		w := s.attach(asUsual)
		s.restart()
		time.Sleep(time.Minute)
		s.Gateway.SetPaused(true)
		time.Sleep(time.Minute)
		s.checkHarm(podevent.GatewaySilent, "cause: "+finding.GatewayDown.Text, w)
	})
}

func TestSiteWithoutRouter(t *testing.T) {
	onSimSite(t, func(s *simSite) {
		server := s.AddHost(s.NewMAC(), s.NewAddr())
		s.server = server.Addr()
		w := s.attach(withoutGateway)
		s.Gateway.SetPaused(true)
		s.restart()
		time.Sleep(time.Minute)
		server.SetPaused(true)
		time.Sleep(time.Minute)
		s.checkHarm("", fmt.Sprint("DHCP server ", s.server), w)

		s.AddHost(s.NewMAC(), s.NewAddr()).Ping(w.Addr())
		time.Sleep(time.Minute)
		s.checkVerdicts(sitereport.Reachable, w)
		s.checkHarm("", "", w)

		server.SetPaused(false)
		time.Sleep(time.Minute)
		s.node.Drop(anyFrame)
		time.Sleep(time.Minute)
		s.checkHarm(podevent.SiteUnreachable, "the cause is one of", w)
	})
}

func TestOnlyALivingNeighborShowsAnOutage(t *testing.T) {
	onSimSite(t, func(s *simSite) {
		w := s.attach(withoutGateway)
		s.Gateway.SetPaused(true)
		s.restart()
		time.Sleep(time.Second)
		laptop := s.AddHost(s.NewMAC(), s.NewAddr())
		laptop.Ping(w.Addr())
		time.Sleep(time.Minute)
		laptop.SetPaused(true)
		time.Sleep(2 * time.Minute)
		s.checkHarm("", "", w)

		s.node.Drop(func(f simnet.Frame) bool { return f.IsOutgoing })
		client := s.AddHost(s.NewMAC(), s.NewAddr())
		for range 60 {
			client.Ping(w.Addr())
		}
		s.checkHarm(podevent.SiteUnreachable, "has kept asking", w)

		client.SetPaused(true)
		time.Sleep(evidenceLasts / 2)
		s.checkHarm(podevent.SiteUnreachable, "has kept asking", w)
		s.node.Drop(nil)
		time.Sleep(evidenceLasts/2 + time.Minute)
		s.checkHarm("", "", w)
	})
}

func TestLeafAnswersForSilentGateway(t *testing.T) {
	onSimSite(t, func(s *simSite) {
		s.SuppressARP(simnet.Leaf{}, s.node)
		s.Gateway.SetPaused(true)
		w := s.attach(asUsual)
		s.restart()
		s.monitor.Added(&state.Add{Attachment: w.record, NextHopAnswered: true})
		time.Sleep(2 * time.Minute)
		s.checkHarm("", "", w)
	})
}

// TestAddressIsRejectedBeyondLeaf has a gateway that drops all frames from a workload's address, while a leaf goes on answering the
// workload's broadcasts in its place.
func TestAddressIsRejectedBeyondLeaf(t *testing.T) {
	onSimSite(t, func(s *simSite) {
		s.SuppressARP(simnet.Leaf{DropsProbes: true}, s.node)
		w := s.attach(asUsual)
		s.restart()
		time.Sleep(time.Minute)
		rejected := w.Addr().AsSlice()
		s.Gateway.Discard(func(frame []byte) bool { return bytes.Contains(frame, rejected) })
		time.Sleep(time.Minute)
		s.checkHarm(podevent.SiteUnreachable, "although it answers the node's probes; the cause is one of: (1) a switch or router rejects the IP address", w)
	})
}

// TestOnlyGatewaysAnswerMakesItsSilenceAnOutage has a gateway that is silent from the ADD on.
func TestOnlyGatewaysAnswerMakesItsSilenceAnOutage(t *testing.T) {
	for name, test := range map[string]struct {
		isRelayed bool
		want      string
	}{
		"the ADD has asked the DHCP server": {},
		"the ADD has asked the gateway":     {isRelayed: true, want: podevent.GatewaySilent},
	} {
		t.Run(name, func(t *testing.T) {
			onSimSite(t, func(s *simSite) {
				s.server = s.AddHost(s.NewMAC(), s.NewAddr()).Addr()
				s.Gateway.SetPaused(true)
				w := s.attach(asUsual)
				s.restart()
				add := &state.Add{Attachment: w.record, NextHopAnswered: true}
				add.Lease.Addr = netip.PrefixFrom(w.Addr(), simnet.Subnet.Bits())
				add.Lease.Gateway = s.Gateway.Addr()
				add.Lease.Server = s.server
				if test.isRelayed {
					add.Lease.Server = netip.MustParseAddr("198.51.100.1")
				}
				s.monitor.Added(add)
				time.Sleep(2 * time.Minute)
				s.checkHarm(test.want, "", w)
			})
		})
	}
}

func TestOpenPodAfterDeniedPodsOnLayer2(t *testing.T) {
	onSimSite(t, func(s *simSite) {
		onLayer2 := func(a *state.Attachment) {
			a.Topology = "layer2"
			a.RelayNextHop = s.Gateway.Addr()
		}
		var denied []*simWorkload
		for range 40 {
			denied = append(denied, s.attach(onLayer2))
		}
		s.node.Reject(func(frame []byte) bool {
			return ether.Type(frame) == ether.TypeIPv4 && slices.ContainsFunc(denied, func(w *simWorkload) bool { return bytes.HasPrefix(frame[6:], w.MAC) })
		})
		s.restart()
		time.Sleep(2 * time.Minute)
		s.checkVerdicts(sitereport.Unknown, denied[0])

		open := s.attach(onLayer2)
		s.monitor.Added(&state.Add{Attachment: open.record})
		time.Sleep(time.Minute)
		s.checkVerdicts(sitereport.Reachable, open)
		s.restart()
		time.Sleep(time.Minute)
		s.checkVerdicts(sitereport.Reachable, open)

		_, _, err := s.monitor.Examine(s.ctx, Request{On: open.record.Segment(), Key: denied[0].record.Key()})
		s.must(err)
		s.isDHCPLost.Store(true)
		s.node.Drop(anyFrame)
		time.Sleep(time.Minute)
		s.checkVerdicts(sitereport.Unreachable, open)
		s.isDHCPLost.Store(false)
		s.node.Drop(nil)
		time.Sleep(time.Minute)
		s.checkVerdicts(sitereport.Reachable, open)
	})
}

func TestOwnFramesComeBack(t *testing.T) {
	onSimSite(t, func(s *simSite) {
		workloads := []*simWorkload{s.attach(asUsual), s.attach(asUsual)}
		s.restart()
		time.Sleep(time.Minute)
		repair := s.node.Reflect()
		time.Sleep(time.Minute)
		s.checkHarm(podevent.SiteUnreachable, "the node's own frames come back", workloads...)

		s.takeProbes()
		time.Sleep(2 * time.Minute)
		for _, f := range s.takeProbes() {
			if slices.ContainsFunc(workloads, func(w *simWorkload) bool { return bytes.HasPrefix(f.Bytes[6:], w.MAC) }) {
				s.t.Fatal("the node still sends from a workload's MAC address, which its bridge may then learn on the uplink")
			}
		}
		repair()
		time.Sleep(time.Minute)
		s.checkVerdicts(sitereport.Reachable, workloads...)
		s.checkEvents(podevent.SiteUnreachable, podevent.SiteReachable)
	})
}

func TestRecoveryIntoANoteHasAnEvent(t *testing.T) {
	onSimSite(t, func(s *simSite) {
		isLarge := func(f simnet.Frame) bool { return len(f.Bytes) > 1400 }
		s.attach(asUsual)
		s.restart()
		for _, drops := range []func(simnet.Frame) bool{isLarge, anyFrame, isLarge} {
			s.node.Drop(drops)
			time.Sleep(time.Minute)
		}
		s.checkEvents(podevent.LargePacketsLost, podevent.SiteUnreachable, podevent.SiteReachable, podevent.LargePacketsLost)
	})
}

// TestUncheckedTargetOfMigration has a guest that hasn't arrived yet. If DHCP passes, the switch may drop only the node's probes.
func TestUncheckedTargetOfMigration(t *testing.T) {
	for isDHCPLost, want := range map[bool]string{true: podevent.SiteUnreachable, false: ""} {
		onSimSite(t, func(s *simSite) {
			s.server = s.Gateway.Addr()
			s.node.Drop(anyFrame)
			s.isDHCPLost.Store(isDHCPLost)
			w := s.attach(func(a *state.Attachment) { a.VM = a.Pod })
			w.SetPaused(true)
			s.restart()
			s.monitor.Added(&state.Add{Attachment: w.record, Guest: state.Guest{Target: true, SourceReachesSite: true}})
			time.Sleep(time.Minute)
			s.checkHarm(want, "", w)
			w.SetPaused(false)
			time.Sleep(time.Minute)
			s.checkEvents(podevent.SiteUnreachable)
		})
	}
}

// TestRestartInventsNoHistory has a gateway that never existed, and a verdict that rests on a neighbor.
func TestRestartInventsNoHistory(t *testing.T) {
	onSimSite(t, func(s *simSite) {
		s.Gateway.SetPaused(true)
		w := s.attach(asUsual)
		s.restart()
		time.Sleep(time.Second)
		s.AddHost(s.NewMAC(), s.NewAddr()).Ping(w.Addr())
		time.Sleep(time.Minute)
		s.checkVerdicts(sitereport.Reachable, w)
		stored, _ := s.monitor.ResultOf(w.record)

		s.restart()
		s.monitor.update(w.record, func(in *subnet, m *member) {
			in.inherit(time.Now(), m, stored.Report, []entryproblem.Problem{stored.Problem})
		})
		time.Sleep(time.Minute)
		s.checkHarm("", "", w)
	})
}

func TestBlockedWorkloadBesideOneWithoutGateway(t *testing.T) {
	onSimSite(t, func(s *simSite) {
		blocked := s.attach(asUsual)
		local := s.attach(withoutGateway)
		s.restart()
		time.Sleep(time.Minute)
		s.node.Drop(func(f simnet.Frame) bool { return bytes.HasPrefix(f.Bytes[6:], blocked.MAC) })
		time.Sleep(time.Minute)
		s.checkHarm(podevent.SiteUnreachable, "another workload", blocked)
		s.checkVerdicts(sitereport.Reachable, local)
	})
}

// TestBlockedWorkloadsWithoutWorkingGateway has a switch port that allows only the newest MAC address. The client's replies to that
// workload must not end the outage of the others.
func TestBlockedWorkloadsWithoutWorkingGateway(t *testing.T) {
	for name, change := range map[string]func(*state.Attachment){"a silent gateway": asUsual, "no gateway": withoutGateway} {
		t.Run(name, func(t *testing.T) {
			onSimSite(t, func(s *simSite) {
				blocked := []*simWorkload{s.attach(change), s.attach(change), s.attach(change)}
				allowed := s.attach(change)
				s.Gateway.SetPaused(true)
				s.restart()
				time.Sleep(time.Minute)
				s.node.Drop(func(f simnet.Frame) bool { return f.IsOutgoing && !bytes.HasPrefix(f.Bytes[6:], allowed.MAC) })
				client := s.AddHost(s.NewMAC(), s.NewAddr())
				for began := time.Now(); time.Since(began) < 30*time.Second; {
					for _, w := range blocked {
						for range 4 {
							client.Ping(w.Addr())
						}
					}
				}
				for range 180 {
					s.checkHarm(podevent.SiteUnreachable, "", blocked...)
					if time.Sleep(time.Second); s.t.Failed() {
						return
					}
				}
				s.checkHarm(podevent.SiteUnreachable, client.Addr().String()+" doesn't answer ARP requests from a workload's address, although it answers another", blocked...)
				s.checkHarm("", "", allowed)

				s.node.Drop(nil)
				time.Sleep(time.Minute)
				s.checkHarm("", "", blocked...)
			})
		})
	}
}

// TestTraceAsksTheNeighborsGateway checks that trace knows as much about a workload without a gateway as its entry does.
func TestTraceAsksTheNeighborsGateway(t *testing.T) {
	onSimSite(t, func(s *simSite) {
		s.attach(asUsual)
		local := s.attach(withoutGateway)
		s.restart()
		time.Sleep(time.Minute)
		s.Gateway.SetPaused(true)
		o, _, err := s.monitor.Examine(s.ctx, Request{On: local.record.Segment(), Key: local.record.Key()})
		s.must(err)
		if j := siterules.Judge(o); o.Peer != s.Gateway.Addr() || j.Reason != podevent.HostSilent {
			t.Errorf("the node has asked %v, and found %+v", o.Peer, j)
		}
	})
}

// TestMeasureNowFindsAFreshOutage has ADDs that get no answer, first while the site works, and then just after it has stopped answering.
func TestMeasureNowFindsAFreshOutage(t *testing.T) {
	onSimSite(t, func(s *simSite) {
		w := s.attach(asUsual)
		s.restart()
		time.Sleep(2 * time.Minute)
		s.takeProbes()
		for range 120 {
			s.monitor.MeasureNow(w.record.Segment())
			time.Sleep(time.Second)
			if s.monitor.MayBeOutdated(w.record) {
				s.t.Fatal("the result still counts as outdated, although the site has answered")
			}
		}
		s.checkRate(s.takeProbes(), 2*probesPerHealthyMinute, time.Minute)

		time.Sleep(interval)
		s.Gateway.SetPaused(true)
		s.monitor.MeasureNow(w.record.Segment())
		for range 25 {
			if r, _ := s.monitor.ResultOf(w.record); r.Verdict == sitereport.Reachable && !s.monitor.MayBeOutdated(w.record) {
				s.t.Fatal("the node still reports the site as reachable")
			}
			time.Sleep(time.Second)
		}
		s.checkVerdicts(sitereport.Unreachable, w)
	})
}
