// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/grants"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/learning"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/sbdb"
)

const mac2 = "0a:00:00:00:00:02"

// southboundFake is a southbound database whose state the test sets.
type southboundFake struct {
	mu       sync.Mutex
	loop     *loop
	failures int // how many writes to annotations still fail
	bindings map[string]sbdb.Binding
	observed []observation
	learners []string
	// nextHopConfirmed is the time in the MAC binding of the next hop of overlayNAD, or zero if there is none.
	nextHopConfirmed time.Time
}

// observation is a row that a learner has made.
type observation struct {
	learner string // its router port
	sbdb.MACBinding
}

func (s *southboundFake) do(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *southboundFake) Binding(port string) (b sbdb.Binding, known bool) {
	s.do(func() { b, known = s.bindings[port] })
	return b, known
}

func (s *southboundFake) MACBindings(routerPort, mac string) (out []sbdb.MACBinding) {
	s.do(func() {
		for _, o := range s.observed {
			if o.learner == routerPort && o.MAC == mac {
				out = append(out, o.MACBinding)
			}
		}
	})
	return out
}

// SetLearners also does what OVN does when a learner is gone: it deletes the learner's rows.
func (s *southboundFake) SetLearners(ports []string) {
	s.do(func() {
		s.observed = slices.DeleteFunc(s.observed, func(o observation) bool { return !slices.Contains(ports, o.learner) })
		for _, o := range s.observed {
			if !slices.Contains(s.learners, o.learner) {
				s.loop.pending.addObserved(o.learner, o.MAC)
			}
		}
		s.learners = ports
	})
}

func (*southboundFake) ForgetMACElsewhere(context.Context, string, int, int) error { return nil }

func (s *southboundFake) RemoveMACBindings(_ context.Context, observed ...sbdb.MACBinding) error {
	s.do(func() {
		s.observed = slices.DeleteFunc(s.observed, func(o observation) bool {
			gone := slices.Contains(observed, o.MACBinding)
			if gone {
				s.loop.pending.addObserved(o.learner, o.MAC)
			}
			return gone
		})
	})
	return nil
}

// use makes a loop use s. It is for bench.prepare.
func (s *southboundFake) use(l *loop, m *memory) {
	s.loop, s.learners, l.learning.sb = l, nil, s
	l.learning.annotate = func(ctx context.Context, namespace, name string, uid types.UID, annotation string, change func(string) (string, error)) error {
		var fails bool
		s.do(func() { fails = s.failures > 0; s.failures-- })
		if fails {
			return errors.New("failed")
		}
		return m.annotatePod(ctx, namespace, name, uid, annotation, change)
	}
}

// startWithSouthbound is startBench with a southbound database.
func startWithSouthbound(t *testing.T, test func(b *bench, s *southboundFake), objects ...string) {
	s := &southboundFake{bindings: map[string]sbdb.Binding{}}
	(&bench{prepare: s.use}).run(t, func(b *bench) { test(b, s) }, objects...)
}

// observe adds a row, as if the learner had just heard the address.
func (s *southboundFake) observe(b *bench, l sbdb.MACBinding) {
	s.hear(podnet.LearnerPortName("net"), l)
	synctest.Wait()
}

// hear has a learner hear an address. As in OVN, a learner has one row for each address, and leaves it alone while the
// MAC address is the same.
func (s *southboundFake) hear(learner string, l sbdb.MACBinding) {
	s.do(func() {
		i := slices.IndexFunc(s.observed, func(o observation) bool { return o.learner == learner && o.IP == l.IP })
		if i >= 0 && s.observed[i].MAC == l.MAC {
			return
		}
		if i >= 0 {
			s.loop.pending.addObserved(learner, s.observed[i].MAC)
			s.observed = slices.Delete(s.observed, i, i+1)
		}
		s.observed = append(s.observed, observation{learner, l})
		s.loop.pending.addObserved(learner, l.MAC)
	})
}

func (b *bench) wantPort(when, addresses, security string) {
	b.t.Helper()
	if p := b.port(when, port1); p.Addresses[0] != addresses || p.PortSecurity[0] != security {
		b.t.Errorf("%s: the port has addresses %q, port security %q; want %q, %q", when, p.Addresses, p.PortSecurity, addresses, security)
	}
}

func TestLearn(t *testing.T) {
	startWithSouthbound(t, func(b *bench, s *southboundFake) {
		b.wantPort("at first", mac1+" 192.0.2.1", mac1+" 0.0.0.0/0")
		if !slices.Contains(s.learners, podnet.LearnerPortName("net")) {
			t.Errorf("learners are %v", s.learners)
		}
		s.observe(b, fixture.MACBinding(1, "192.0.2.254"))
		b.wantProblem("after a claim of the gateway's", podevent.AddressRefused)
		b.wantPort("after a claim of the gateway's", mac1+" 192.0.2.1", mac1+" 0.0.0.0/0")
		for n, ip := range []string{"192.0.2.7", "192.0.2.8", "192.0.2.7"} {
			s.observe(b, fixture.MACBinding(n+2, ip))
			b.wantPort("after "+ip, mac1+" "+ip, mac1+" "+ip)
			b.wantProblem("after "+ip, "")
			if len(s.observed) != 1 || s.observed[0].IP.String() != ip {
				t.Errorf("after %s the learner knows %v", ip, s.observed)
			}
			b.m.set(t, fixture.VM("p1", mac1, ip+"/24", podnet.StateOpen)) // the port is open again
			synctest.Wait()
		}
	}, fixture.LearningNAD, fixture.VM("p1", mac1, "192.0.2.1/24", podnet.StateOpen))
}

// TestLearnAgain checks that a failed write of a learned address is repeated and counts as one change. A refused
// address is accepted once the reason is gone.
func TestLearnAgain(t *testing.T) {
	startWithSouthbound(t, func(b *bench, s *southboundFake) {
		s.failures = 2
		s.observe(b, fixture.MACBinding(1, "192.0.2.7"))
		b.wantPort("before it could be written", mac1+" 192.0.2.1", mac1+" 0.0.0.0/0")
		time.Sleep(2 * minRetry)
		b.wantPort("later", mac1+" 192.0.2.7", mac1+" 192.0.2.7")
		for n, ip := range []string{"192.0.2.11", "192.0.2.12", "192.0.2.13", "192.0.2.14", "192.0.2.15"} {
			b.m.set(t, fixture.VM("p1", mac1, "192.0.2.7/24", podnet.StateOpen))
			s.observe(b, fixture.MACBinding(n+2, ip))
			b.wantPort("after "+ip, mac1+" "+ip, mac1+" "+ip)
		}
		b.m.set(t, fixture.VM("p1", mac1, "192.0.2.15/24", podnet.StateOpen))
		s.observe(b, fixture.MACBinding(20, "192.0.2.16"))
		b.wantProblem("the seventh change", podevent.AddressRefused)
		time.Sleep(grants.ChangeWindow + recallAfter)
		b.wantPort("a minute later", mac1+" 192.0.2.16", mac1+" 192.0.2.16")
		b.wantProblem("a minute later", "")
		if len(s.observed) != 1 {
			t.Errorf("the learner knows %v", s.observed)
		}
	}, fixture.LearningNAD, fixture.VM("p1", mac1, "192.0.2.1/24", podnet.StateOpen))
}

// TestLearnedOfPodThatIsGone checks that a refused address is forgotten once its pod is gone.
func TestLearnedOfPodThatIsGone(t *testing.T) {
	startWithSouthbound(t, func(b *bench, s *southboundFake) {
		s.observe(b, fixture.MACBinding(1, "192.0.2.254"))
		b.wantProblem("after a claim of the gateway's", podevent.AddressRefused)
		b.m.remove(object.KindPod, "ns/p1")
		time.Sleep(recallAfter)
		b.wantProblem("when it is gone", "")
		s.do(func() { s.observed = nil })
		time.Sleep(time.Hour)
		if l := s.loop.learning; len(l.recalls) != 0 || len(l.accepted) != 0 {
			t.Errorf("kept: %v, %v", l.recalls, l.accepted)
		}
	}, fixture.LearningNAD, fixture.VM("p1", mac1, "192.0.2.1/24", podnet.StateOpen))
}

// TestAddressThatGuestGaveUp checks that a new controller doesn't take an address for claimed that the guest has
// given up.
func TestAddressThatGuestGaveUp(t *testing.T) {
	startWithSouthbound(t, func(b *bench, s *southboundFake) {
		s.observe(b, fixture.MACBinding(1, "192.0.2.1"))
		b.m.set(t, fixture.VM("p1", mac1, "", podnet.StateOpen))
		synctest.Wait()
		b.stop()
		b.start()
		b.wantPort("after a restart", mac1, mac1+" 0.0.0.0/0")
	}, fixture.LearningNAD, fixture.VM("p1", mac1, "192.0.2.1/24", podnet.StateBound), fixture.Pod("p2", mac2, "192.0.2.2/24"))
}

// TestTasksDontWait checks that a write that hangs holds up only the tasks of its own key, which stay in order.
func TestTasksDontWait(t *testing.T) {
	startWithSouthbound(t, func(b *bench, s *southboundFake) {
		hangs := make(chan struct{})
		s.loop.learning.tasks.add("something else", func(ctx context.Context) { <-hangs })
		s.observe(b, fixture.MACBinding(1, "192.0.2.7"))
		b.wantPort("meanwhile", mac1+" 192.0.2.7", mac1+" 192.0.2.7")
		var order []int
		for n := range 100 {
			s.loop.learning.tasks.add("something else", func(context.Context) { order = append(order, n) })
		}
		synctest.Wait()
		if len(order) != 0 {
			t.Errorf("%v are run before what was to come before", order)
		}
		close(hangs)
		synctest.Wait()
		if len(order) != 100 || !slices.IsSorted(order) {
			t.Errorf("order %v", order)
		}
	}, fixture.LearningNAD, fixture.VM("p1", mac1, "192.0.2.1/24", podnet.StateOpen))
}

// TestFlood checks that a port that claims too many addresses is reported and ignored for a while.
func TestFlood(t *testing.T) {
	ignored := func(b *bench) (found bool) {
		synctest.Wait()
		b.db.do(func() {
			for _, a := range b.db.rows.ACLs {
				found = found || a.Direction == "to-lport" && strings.Contains(a.Match, fmt.Sprintf("inport == %q", port1))
			}
		})
		return found
	}
	startWithSouthbound(t, func(b *bench, s *southboundFake) {
		for n := range learning.FloodLimit + 1 {
			s.observe(b, fixture.MACBinding(n, fmt.Sprintf("198.51.100.%d", n)))
		}
		b.wantProblem("after a flood", podevent.TooManyAddresses)
		if !ignored(b) || len(s.observed) != 0 {
			t.Errorf("after a flood the learner knows %d addresses", len(s.observed))
		}
		time.Sleep(learning.FloodPause)
		if ignored(b) {
			t.Error("the port is never listened to again")
		}
		b.wantProblem("later", "")
	}, fixture.LearningNAD, fixture.VM("p1", mac1, "192.0.2.1/24", podnet.StateOpen))
}

// TestBinding checks that a port that OVN doesn't bind in time, or binds on another chassis, is reported.
func TestBinding(t *testing.T) {
	startWithSouthbound(t, func(b *bench, s *southboundFake) {
		bind := func(binding sbdb.Binding) {
			s.do(func() { s.bindings[port1] = binding })
			b.pending.addOwner(rowgroup.Port("ns/net", "ns", "p1").String())
			synctest.Wait()
		}
		bind(sbdb.Binding{})
		time.Sleep(bindWithin - time.Second)
		b.wantProblem("within time", "")
		time.Sleep(time.Second)
		b.wantProblem("after a while", podevent.PortNotBound)
		bind(sbdb.Binding{Chassis: "c1", Hostname: "n1"})
		b.wantProblem("when it is bound", "")
		bind(sbdb.Binding{Chassis: "c2", Hostname: "n2"})
		b.wantProblem("on another chassis", "chassis n1, but is bound on chassis c2 (n2)")
	}, fixture.NAD, fixture.Pod("p1", mac1, ""))
}

// TestBindingOfNetwork checks that only the ports of pods have to be bound.
func TestBindingOfNetwork(t *testing.T) {
	elsewhere := &southboundFake{bindings: map[string]sbdb.Binding{"x": {Chassis: "c1", Hostname: "n1"}}}
	l := &loop{learning: learningState{sb: elsewhere, unbound: map[rowgroup.Key]time.Time{}}}
	if p := l.bindingProblems(time.Now(), rowgroup.Network("net"), nbdb.Rows{Ports: []nbdb.Port{{Name: "x"}}}); p != nil {
		t.Errorf("problems %v", p)
	}
}

// TestNoLearnerWithoutSouthbound checks that no learner is made if nobody can read what it hears.
func TestNoLearnerWithoutSouthbound(t *testing.T) {
	(&bench{configure: func(cfg *Config, _ *memory) { cfg.SB = "" }}).run(t, func(b *bench) {
		b.wantNetworkAnd("at first")
		b.wantProblem("at first", "--sb")
	}, fixture.LearningNAD)
}

// TestMACBindingsExpire checks that the controller removes each binding when its own lifetime ends.
func TestMACBindingsExpire(t *testing.T) {
	startWithSouthbound(t, func(b *bench, s *southboundFake) {
		first := fixture.MACBinding(0, "192.0.2.1")
		s.observe(b, first)
		time.Sleep(time.Minute)
		s.observe(b, fixture.MACBinding(60, "192.0.2.7"))
		time.Sleep(time.Until(first.Time.Add(learning.MACBindingLifetime - time.Second)))
		for _, want := range []int{2, 1, 0} {
			synctest.Wait()
			s.do(func() {
				if len(s.observed) != want {
					t.Errorf("after %v: bindings are %v, want %d", time.Since(first.Time), s.observed, want)
				}
			})
			time.Sleep(time.Minute)
		}
		synctest.Wait()
		if n := len(s.loop.learning.expiries); n != 0 {
			t.Errorf("%d timers are left", n)
		}
	}, fixture.LearningNAD, fixture.Pod("p1", mac1, "192.0.2.1/24"))
}
