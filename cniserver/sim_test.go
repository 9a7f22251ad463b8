// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/seed"
)

// The tests in the files sim_*_test.go check the times that the manual promises. They run the daemon's background work with its
// real constants, in virtual time, on the segment of package simnet.

const (
	simNodeName  = "node1"
	simNADKey    = "ns/lan"
	simClusterID = "cluster"
)

// usualNoise loses a twentieth of the frames. The manual's promises must hold in spite of it.
var usualNoise = simnet.Noise{FrameGap: 100 * time.Millisecond, FrameDelay: 10 * time.Millisecond, APIDelay: 100 * time.Millisecond, LosesWrites: true}

// simulation is a segment with one node.
type simulation struct {
	*simnet.Segment
	t        *testing.T
	seed     uint64
	random   *rand.Rand
	log      *slog.Logger
	api      *simnet.API
	node     *simnet.Node
	nodeName string
	booted   time.Time
	stateDir string
	datapath *simDatapath
	daemon   simDaemon
	frameCap int // The next daemon has this --max-frame-rate.
	// disabledObservers is the next daemon's --disable-observers.
	disabledObservers []string
	stopDaemon        func()
	workloads         []*simWorkload
}

// simWorkload is a pod or a guest on the node.
type simWorkload struct {
	*simnet.Host
	port   *simnet.Port
	record state.Attachment
}

// simulate runs a scenario with several seeds. A failed one shows the daemon's log.
func simulate(t *testing.T, seeds int, noise simnet.Noise, scenario func(*simulation)) {
	seed.Each(t, seeds, func(t *testing.T, chosen uint64) { simulateSeed(t, chosen, noise, scenario) })
}

func simulateSeed(t *testing.T, chosen uint64, noise simnet.Noise, scenario func(*simulation)) {
	synctest.Test(t, func(t *testing.T) {
		s := &simulation{
			Segment: simnet.New(chosen, noise), api: simnet.NewAPI(chosen, noise), random: rand.New(rand.NewPCG(chosen, 0)),
			t: t, seed: chosen, nodeName: simNodeName, booted: time.Now(), stateDir: t.TempDir(), datapath: &simDatapath{},
		}
		var log strings.Builder
		s.log = slog.New(slog.NewTextHandler(&log, nil))
		t.Cleanup(func() {
			if t.Failed() && log.Len() > 0 {
				t.Log("The daemon's log, which also has the faults that the seed has injected:\n" + log.String())
			}
		})
		s.node = s.AddNode(simNodeName)
		s.startDaemon()
		scenario(s)
	})
}

func (s *simulation) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// inBackground runs functions until stop is called or the scenario ends.
func (s *simulation) inBackground(ctx context.Context, runs ...func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	for _, run := range runs {
		running.Go(func() {
			if err := run(ctx); ctx.Err() == nil {
				s.t.Errorf("background work has ended early: %v", err)
			}
		})
	}
	stop = func() {
		cancel()
		running.Wait()
	}
	s.t.Cleanup(stop)
	return stop
}

// waitUpTo lets a random time pass, so that the seeds meet the daemon's timers in different phases.
func (s *simulation) waitUpTo(limit time.Duration) {
	time.Sleep(time.Duration(s.random.Int64N(int64(limit))))
}

// within ends the scenario unless a condition comes true in time.
func (s *simulation) within(limit time.Duration, what string, holds func() bool) {
	s.t.Helper()
	const looks = 40
	began := time.Now()
	for synctest.Wait(); !holds(); synctest.Wait() {
		if time.Since(began) >= limit {
			s.t.Fatalf("%s took more than the allowed %v, from %s in virtual time", what, limit, began.Format(time.TimeOnly))
		}
		time.Sleep(limit / looks)
	}
}

// addPod attaches a pod with a static address.
func (s *simulation) addPod() *simWorkload {
	addr := s.NewAddr()
	return s.attach(func(a *state.Attachment) {
		a.Static = &podnet.Static{Addrs: []netip.Addr{addr}, Grant: &podnet.Grant{Subnet: simnet.Subnet, Gateway: s.Gateway.Addr()}}
	})
}

// addGuest attaches a VM, and waits until its guest has a lease. The options change the attachment's record.
func (s *simulation) addGuest(options ...func(*state.Attachment)) *simWorkload {
	w := s.attachGuest(options...)
	w.StartDHCP()
	s.awaitLease(w)
	return w
}

func (s *simulation) attachGuest(options ...func(*state.Attachment)) *simWorkload {
	return s.attach(func(a *state.Attachment) {
		a.VM = a.Pod
		a.Discovered = &dhcp.Lease{HardwareAddr: a.HardwareAddr()}
		a.Watched = &state.GuestPort{State: watcher.Migrated(time.Now(), podnet.StateOpen, *a.Discovered)}
		for _, apply := range options {
			apply(a)
		}
	})
}

func (s *simulation) awaitLease(w *simWorkload) {
	s.t.Helper()
	s.within(20*time.Second, "the guest's lease in its entry", func() bool { return s.entryOf(w).DHCP.State == podnet.StateBound })
}

// attach creates what a successful ADD leaves behind: a port, a record and an entry.
func (s *simulation) attach(complete func(*state.Attachment)) *simWorkload {
	w := s.plug(complete)
	s.daemon.site.Added(&state.Add{Attachment: w.record, NextHopAnswered: !w.record.IsVM()})
	return w
}

// plug is attach without a report on whether the gateway has answered the ADD.
func (s *simulation) plug(complete func(*state.Attachment)) *simWorkload {
	name := fmt.Sprint("workload", len(s.workloads))
	pod := cnitest.Launcher(name, 0, "")
	pod.Spec.NodeName = simNodeName
	a := state.Attachment{
		State: state.Live, Sequence: uint64(len(s.workloads) + 1), ContainerID: name, IfName: "net1", HostIfName: name,
		Namespace: pod.Namespace, Pod: name, UID: pod.UID, Limits: &state.Limits{}, SandboxKey: vswitch.SandboxKeyFor(pod, podnet.Bandwidth{}),
		OnNetwork: state.OnNetwork{Network: "lan", NADKey: simNADKey, MAC: s.NewMAC().String(), PhysicalNetwork: "physnet", MTU: simnet.MTU},
	}
	complete(&a)
	if !a.IsVM() {
		pod.Labels = nil
	}
	w := &simWorkload{port: s.node.AddPort(name), record: a}
	w.Host = w.port.AddHost(a.HardwareAddr(), a.Static.All()...)
	s.workloads = append(s.workloads, w)

	e := s.daemon.syncer.ExpectedEntry(a)
	e.Adoption = a.Adoption
	annotation, err := podnet.WithEntry("", simNADKey, e)
	s.must(err)
	if a.IsAudited() {
		annotation, err = audit.GrantField.Write(annotation, simNADKey, &audit.Grant{})
		s.must(err)
	}
	pod.Annotations[podnet.Annotation] = annotation
	s.must(s.daemon.attachments.Put(a.Key(), a))
	s.must(s.daemon.guests.Resume(a))
	s.api.Put(pod)
	return w
}

func (s *simulation) podOf(w *simWorkload) *corev1.Pod {
	versions := s.api.Versions(w.record.Pod)
	return versions[len(versions)-1]
}

func (s *simulation) entryOf(w *simWorkload) podnet.Entry { return s.entryIn(s.podOf(w)) }

// entryIn returns a pod's entry, or the zero Entry.
func (s *simulation) entryIn(pod *corev1.Pod) podnet.Entry {
	e, _, err := podnet.EntryIn(pod.Annotations[podnet.Annotation], simNADKey)
	s.must(err)
	return e
}
