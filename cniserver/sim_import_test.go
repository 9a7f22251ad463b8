// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/addqueue"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/diag"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/oracle"
)

const (
	// These rates are from docs/reference/network-traffic.md: "about 7 per second and never more than 9".
	usualProbeRate, promisedProbeRate = 7, 9
	// A check for a conflict has three probes and two lookups, or one probe less after an audit. An ADD first asks for the gateway.
	framesOfCheck, framesAfterAudit, framesOfADD = 5, 4, 6
	// An adopted address is announced twice, and the guest's last ARP request is repeated. The guest replies to a question
	// before each announcement. Only the cap limits these frames.
	framesAfterCheck = 5
	recommendedCap   = 12
	fullNode         = 100
)

// allowedFor returns one and a half times the time that some frames need.
func allowedFor(frames, perSecond int) time.Duration {
	return time.Duration(frames) * 1500 * time.Millisecond / time.Duration(perSecond)
}

// allowedForImport is allowedFor with the probes of a full node, or with all of its frames if the cap makes those take longer.
func (s *simulation) allowedForImport(probes int) time.Duration {
	if s.frameCap == 0 {
		return allowedFor(probes, usualProbeRate)
	}
	return max(allowedFor(probes, usualProbeRate), allowedFor(probes+fullNode*framesAfterCheck, s.frameCap))
}

// addImportedGuest attaches a VM that may adopt an address, but doesn't use it yet.
func (s *simulation) addImportedGuest(addr, gateway netip.Addr, isAudited bool) *simWorkload {
	return s.attach(func(a *state.Attachment) {
		a.VM = a.Pod
		if isAudited {
			a.Audit = state.AuditActive
		}
		a.Discovered = &dhcp.Lease{HardwareAddr: a.HardwareAddr()}
		a.Watched = &state.GuestPort{State: watcher.Migrated(time.Now(), podnet.StateOpen, *a.Discovered)}
		a.Adoption = &podnet.Adoption{Open: true, Ranges: []podnet.AdoptionRange{{First: addr, Last: addr, Gateway: gateway, PerNIC: 1}}}
	})
}

func grantImportedClaims(e *podnet.Entry) {
	for _, addr := range e.Adoption.Unanswered(e.Claims) {
		e.Adoption.Granted = append(e.Adoption.Granted, grantOf(e, addr))
	}
}

func grantOf(e *podnet.Entry, addr netip.Addr) podnet.AdoptedAddress {
	return podnet.AdoptedAddress{Addr: netip.PrefixFrom(addr, simnet.Subnet.Bits()), Gateway: e.Adoption.Ranges[0].Gateway}
}

func importedAddr(w *simWorkload) netip.Addr { return w.record.Adoption.Ranges[0].First }

// collectorWithFindings gives each guest a finding for its address, and returns the daemon's Collector.
func (s *simulation) collectorWithFindings() *diag.Collector {
	synctest.Wait() // The daemon begins to watch the ports.
	for _, w := range s.workloads {
		sample := audit.Sample{Frame: audit.Frame{SourceMAC: w.record.MAC, Protocol: "ARP", Source: importedAddr(w)}}
		sample.Activity = audit.Activity{First: s.booted, Last: time.Now(), Claimed: true}
		s.daemon.drops.RestoreFinding(w.record, string(dropreason.ForeignAddress), audit.Violation{First: s.booted, Last: time.Now(), Samples: []audit.Sample{sample}})
	}
	return s.daemon.evidence
}

// checkProbeRate counts the probes and lookups since the last call of TakeFrames. With a cap, it also counts them together with
// the guests' replies to the node's questions.
func (s *simulation) checkProbeRate(during string, perSecond int) {
	s.t.Helper()
	var probes, withReplies []simnet.Frame
	for _, f := range s.node.TakeFrames() {
		p, isARP := ether.ParseARP(f.Bytes)
		switch {
		case !f.IsOutgoing || !isARP:
		case !p.Sender.IsGlobalUnicast():
			probes = append(probes, f)
			withReplies = append(withReplies, f)
		case p.IsReply && p.Target != s.Gateway.Addr():
			withReplies = append(withReplies, f)
		}
	}
	s.checkRate("probes during "+during, probes, perSecond)
	if s.frameCap > 0 {
		s.checkRate("probes and replies during "+during, withReplies, s.frameCap)
	}
}

func (s *simulation) checkRate(what string, frames []simnet.Frame, perSecond int) {
	s.t.Helper()
	for i := perSecond; i < len(frames); i++ {
		if took := frames[i].At.Sub(frames[i-perSecond].At); took < time.Second {
			s.t.Fatalf("%d %s have left the node in %v", perSecond+1, what, took)
		}
	}
}

func (s *simulation) isCutOff(w *simWorkload) bool {
	problems := entryproblem.Node.Read(s.podOf(w).Annotations[podnet.Annotation])[simNADKey].Problems
	return slices.ContainsFunc(problems, func(p entryproblem.Problem) bool { return p.Reason == podevent.SiteUnreachable })
}

// simulateImport fills a node with guests in audit mode, with and without the recommended cap.
func simulateImport(t *testing.T, scenario func(*simulation)) {
	for _, frameCap := range []int{0, recommendedCap} {
		t.Run(fmt.Sprint("cap ", frameCap), func(t *testing.T) {
			simulate(t, 1, simnet.Noise{}, func(s *simulation) {
				s.applySettings(oracle.Settings{FrameCap: frameCap})
				for range fullNode {
					s.addImportedGuest(s.NewAddr(), s.Gateway.Addr(), true)
				}
				scenario(s)
			})
		})
	}
}

// TestPromisedPaceOfImport audits and then adopts the addresses of a full node. Ten were in use, and need a whole check again.
func TestPromisedPaceOfImport(t *testing.T) {
	simulateImport(t, func(s *simulation) {
		s.auditWithOriginals(s.workloads[:10])
		s.checkProbeRate("the audit", promisedProbeRate)
		s.adoptAll(s.allowedForImport(10*framesOfCheck + (fullNode-10)*framesAfterAudit))
		s.checkProbeRate("the adoptions", promisedProbeRate)
	})
}

// TestPromisedPaceOfImportWithoutAudit also has a switch that drops the ARP from one address, which the node finds afterwards.
func TestPromisedPaceOfImportWithoutAudit(t *testing.T) {
	simulateImport(t, func(s *simulation) {
		isolated := s.workloads[fullNode/2]
		s.node.Drop(func(f simnet.Frame) bool {
			p, _ := ether.ParseARP(f.Bytes)
			return p.Sender == importedAddr(isolated)
		})
		s.adoptAll(s.allowedForImport(fullNode * framesOfCheck))
		s.checkProbeRate("the adoptions", promisedProbeRate)
		s.within(2*promisedVerdict, "the report of the isolated guest", func() bool { return s.hasProblem(isolated) })
	})
}

// TestOriginalReturnsAfterAudit switches a host on between the audit of its address and the grant.
func TestOriginalReturnsAfterAudit(t *testing.T) {
	scenario := func(s *simulation) {
		w := s.addImportedGuest(s.NewAddr(), s.Gateway.Addr(), true)
		s.auditWithOriginals(nil)
		s.answerAsController(grantImportedClaims)
		w.AddAddr(importedAddr(w))
		original := s.AddHost(s.NewMAC(), importedAddr(w))
		s.inBackground(s.t.Context(), func(ctx context.Context) error { // A fabric knows only the host that has spoken last.
			for backoff.Sleep(ctx, 20*time.Millisecond) == nil {
				original.SendRequest(s.Gateway.Addr())
			}
			return nil
		})
		time.Sleep(10 * time.Second)
		if s.entryOf(w).Adoption.Grants(importedAddr(w)) {
			s.t.Error("the guest has adopted the address of another host")
		}
	}
	simulate(t, 1, simnet.Noise{}, scenario)
	for name, leaf := range simnet.Leaves() {
		t.Run(name, func(t *testing.T) {
			simulate(t, 1, simnet.Noise{}, func(s *simulation) {
				s.SuppressARP(leaf, s.node)
				scenario(s)
			})
		})
	}
}

// TestPromisedVerdictDuringImport cuts the VLAN while the checks of the addresses could fill all turns.
func TestPromisedVerdictDuringImport(t *testing.T) {
	simulateImport(t, func(s *simulation) {
		running := s.addPod()
		time.Sleep(time.Minute)
		s.waitUpTo(30 * time.Second)
		s.answerAsController(grantImportedClaims)
		for _, w := range s.workloads[:fullNode] {
			w.AddAddr(importedAddr(w))
		}
		s.waitUpTo(5 * time.Second)
		s.node.Drop(func(simnet.Frame) bool { return true })
		cut := time.Now()
		s.within(promisedVerdict, "the outage", func() bool { return s.isCutOff(running) })
		s.t.Logf("the outage was reported after %v", time.Since(cut))
	})
}

// TestPromisedVerdictDuringAudit cuts the VLAN while repeated questions of the command audit could fill all turns.
func TestPromisedVerdictDuringAudit(t *testing.T) {
	simulate(t, 12, simnet.Noise{}, func(s *simulation) {
		for range 10 {
			s.addImportedGuest(s.NewAddr(), s.Gateway.Addr(), true)
		}
		collector := s.collectorWithFindings()
		running := s.addPod()
		time.Sleep(time.Minute)
		s.waitUpTo(30 * time.Second)
		s.inBackground(framebudget.NewContext(s.t.Context(), s.daemon.frames), func(ctx context.Context) error {
			for ctx.Err() == nil {
				collector.Answer(ctx, evidence.AuditQuestion{}.Question())
			}
			return nil
		})
		s.waitUpTo(5 * time.Second)
		s.node.Drop(func(simnet.Frame) bool { return true })
		cut := time.Now()
		s.within(promisedVerdict, "the outage", func() bool { return s.isCutOff(running) })
		s.t.Logf("the outage was reported after %v", time.Since(cut))
	})
}

// TestPromisedPaceOfReboot starts the VMs of a node at once. With the cap, their frames need longer than the timeout of an ADD.
// Another host has taken the address of the last VM while the node was down.
func TestPromisedPaceOfReboot(t *testing.T) {
	for name, namespaces := range map[string]int{"one namespace": 1, "a namespace for each": fullNode} {
		t.Run(name, func(t *testing.T) {
			simulateImport(t, func(s *simulation) {
				s.answerAsController(func(e *podnet.Entry) {
					e.Adoption.Granted = []podnet.AdoptedAddress{grantOf(e, e.Adoption.Ranges[0].First)}
				})
				time.Sleep(time.Minute)
				s.AddHost(s.NewMAC(), importedAddr(s.workloads[fullNode-1]))
				s.node.TakeFrames()
				began := time.Now()
				errs := s.probeAllAsADDs(namespaces)
				took := time.Since(began)
				s.t.Logf("the ADDs took %v", took)
				s.must(errors.Join(errs[:fullNode-1]...))
				if err := errs[fullNode-1]; !strings.Contains(fmt.Sprint(err), "is in use") {
					s.t.Errorf("the ADD with the other host's address has ended with %v", err)
				}
				if allowed := allowedFor(fullNode*framesOfADD, recommendedCap); took > allowed {
					s.t.Errorf("want at most %v", allowed)
				}
				if s.frameCap > 0 {
					s.checkProbeRate("the ADDs", s.frameCap)
				}
			})
		})
	}
}

// probeAllAsADDs runs the step of each VM's ADD that probes its adopted addresses, with the default timeout and in the ADD's queue.
func (s *simulation) probeAllAsADDs(namespaces int) []error {
	queues := addqueue.New()
	add := func(namespace string, a state.Attachment) error {
		ctx, cancel := framebudget.WithTimeout(framebudget.NewContext(s.t.Context(), s.daemon.frames), 45*time.Second)
		defer cancel()
		leave, err := queues.WaitForTurn(ctx, namespace)
		if err != nil {
			return err
		}
		defer leave()
		return s.daemon.static.Claim(framebudget.For(ctx, a.Segment().Label(), namespace), &state.Add{Attachment: a})
	}
	errs := make([]error, len(s.workloads))
	var adds sync.WaitGroup
	for i, w := range s.workloads {
		adds.Go(func() { errs[i] = add(fmt.Sprint(i%namespaces), w.record) })
		s.waitUpTo(100 * time.Millisecond)
	}
	adds.Wait()
	return errs
}

// TestManyAdoptionsWithCap has more checks at once than the cap lets pass in the time of an ordinary job.
func TestManyAdoptionsWithCap(t *testing.T) {
	simulate(t, 1, simnet.Noise{}, func(s *simulation) {
		s.applySettings(oracle.Settings{FrameCap: 5})
		for range 40 {
			s.addImportedGuest(s.NewAddr(), s.Gateway.Addr(), false)
		}
		s.adoptAll(90 * time.Second)
	})
}

func (s *simulation) adoptAll(limit time.Duration) {
	s.answerAsController(grantImportedClaims)
	for _, w := range s.workloads {
		w.AddAddr(importedAddr(w))
	}
	began := time.Now()
	s.within(limit, "all adoptions", func() bool {
		return !slices.ContainsFunc(s.workloads, func(w *simWorkload) bool { return !s.entryOf(w).Adoption.Grants(importedAddr(w)) })
	})
	s.t.Logf("the adoptions took %v", time.Since(began))
}

// auditWithOriginals asks the node about all guests, while other hosts still have the addresses of some.
func (s *simulation) auditWithOriginals(copies []*simWorkload) {
	holders := map[netip.Addr]string{}
	for _, w := range copies {
		original := s.AddHost(s.NewMAC(), importedAddr(w))
		defer original.SetPaused(true)
		holders[importedAddr(w)] = original.MAC.String()
	}
	collector := s.collectorWithFindings()
	ctx, cancel := context.WithTimeout(framebudget.NewContext(s.t.Context(), s.daemon.frames), time.Duration(len(s.workloads))*time.Second)
	defer cancel()
	checked := 0
	for part := range slices.Chunk(s.workloads, 50) {
		var q evidence.AuditQuestion
		for _, w := range part {
			q.Pods = append(q.Pods, w.record.Pod)
		}
		for _, port := range collector.Answer(ctx, q.Question()).Audit {
			for addr, holder := range port.Holders {
				checked++
				if holder != holders[addr] {
					s.t.Errorf("%s has the holder %q, want %q", addr, holder, holders[addr])
				}
			}
		}
	}
	if checked != len(s.workloads) {
		s.t.Errorf("the node has checked %d of %d addresses", checked, len(s.workloads))
	}
}

// TestOutageWithoutGatewayLasts has an outage that only a neighbor's requests show, and a neighbor that gives up.
func TestOutageWithoutGatewayLasts(t *testing.T) {
	for name, change := range map[string]func(*simulation){
		"nothing changes": func(*simulation) {},
		"the daemon restarts": func(s *simulation) {
			s.stopDaemon()
			s.startDaemon()
		},
		"the grant gets its gateway": func(s *simulation) {
			s.answerAsController(func(e *podnet.Entry) {
				e.Adoption.Ranges[0].Gateway = s.Gateway.Addr()
				e.Adoption.Granted[0].Gateway = s.Gateway.Addr()
			})
		},
	} {
		for _, caller := range []string{"a neighbor", "the gateway"} {
			t.Run(caller+" asks and "+name, func(t *testing.T) {
				simulate(t, 1, simnet.Noise{}, func(s *simulation) {
					client := s.Gateway
					if caller == "a neighbor" {
						client = s.AddHost(s.NewMAC(), s.NewAddr())
					}
					s.sufferOutageWithoutGateway(client, change)
				})
			})
		}
	}
}

func (s *simulation) sufferOutageWithoutGateway(client *simnet.Host, change func(*simulation)) {
	w := s.addImportedGuest(s.NewAddr(), netip.Addr{}, false)
	s.adoptAll(10 * time.Second)
	time.Sleep(time.Minute)
	s.node.Drop(func(f simnet.Frame) bool { return f.IsOutgoing })
	client.ForgetNeighbors()
	s.within(promisedVerdict, "the outage", func() bool { return !client.Ping(w.Addr()) && s.isCutOff(w) })
	change(s)
	for seconds := range 300 {
		time.Sleep(time.Second)
		if !s.isCutOff(w) {
			s.t.Fatalf("the outage has vanished after %d seconds", seconds)
		}
	}
	s.node.Drop(nil)
	s.within(promisedVerdict, "the recovery", func() bool { return !s.isCutOff(w) })
}
