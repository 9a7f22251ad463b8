// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/links"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// followed has guestPorts whose tasks are only noted. failures says how many of the next ones fail.
type followed struct {
	*guestPorts
	jobRunner // nil: the tests cause only the jobs that followed has methods for
	began     time.Time

	noting   sync.Mutex // guards the fields below
	did      []string
	heard    []watcher.Sighting // only those of IPv6
	failures int
	// keepsAddress says that the guest answers ARP for the port's address.
	keepsAddress bool
	// paused says that the guest answers no ARP at all.
	paused bool
	// unansweredRounds says how many of the next rounds of announcements fail.
	unansweredRounds int
	// detourChecks are the seconds in which updateDetour was called.
	detourChecks []int
	// renewals are the times of the calls of RenewLease, and renewalErr is their result.
	renewals   []time.Duration
	renewalErr error
}

// runPorts runs a test in a synctest bubble, with one port whose lease was discovered by an ADD.
func runPorts(t *testing.T, change func(*guestPort), test func(*followed)) {
	synctest.Test(t, func(t *testing.T) {
		f := &followed{began: time.Now()}
		records := cnitest.NewStore(t)
		if err := records.Put("vm", state.Attachment{}); err != nil {
			t.Fatal(err)
		}
		f.guestPorts = newGuestPorts(f, links.Kernel(nil), records, time.Now, func(o watcher.Observation) { f.heard = append(f.heard, o.Seen) }, slog.New(slog.DiscardHandler))
		f.askGuest = f.answer
		state, _ := watcher.NewState(time.Now()).Next(time.Now(), watcher.Probed{Lease: cnitest.Lease("192.0.2.10")})
		port := &guestPort{key: "vm", state: state}
		change(port)
		f.ports["vm"] = port
		f.queue.Add("vm")
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- f.run(ctx) }()
		synctest.Wait()
		test(f)
		cancel()
		if err := <-ended; !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
}

// announce notes a round of announcements, which takes a while.
func (f *followed) announce(context.Context, state.Attachment, announcementRound) ([]string, error) {
	said := time.Since(f.began).String() + " announce"
	time.Sleep(100 * time.Millisecond)
	f.noting.Lock()
	defer f.noting.Unlock()
	f.did = append(f.did, said)
	if f.unansweredRounds > 0 {
		f.unansweredRounds--
		return nil, context.DeadlineExceeded
	}
	return nil, nil
}

func (*followed) announceArrival(context.Context, state.Attachment, snapshot, *podnet.Entry) {}

func (*followed) endStandby(context.Context, state.Attachment) {}

func (f *followed) onAddressLearned(key string, lease dhcp.Lease) {
	f.update(key, func(p *guestPort, now time.Time) { p.onAddressLearned(now, lease) })
}

// runTask notes a task. It takes a while, as real tasks do.
func (f *followed) runTask(ctx context.Context, _ state.Attachment, e portTask) (portTask, error) {
	said := time.Since(f.began).String()
	for _, event := range e.events {
		said += " " + event.Reason
	}
	if e.publish {
		said += fmt.Sprintf(" %s %s", e.state.Published.State, e.state.Published.Addr.Addr())
	}
	if e.unused != nil {
		said += " release " + e.unused.Addr.Addr().String()
	}
	if e.arrived {
		said += " arrived"
	}
	if e.unannounced {
		said += " unannounced"
	}
	if e.dhcpMessage != nil {
		said += fmt.Sprintf(" %T", e.dhcpMessage)
	}
	f.noting.Lock()
	f.did = append(f.did, said)
	f.noting.Unlock()
	select {
	case <-time.After(100 * time.Millisecond):
	case <-ctx.Done():
		f.noting.Lock()
		defer f.noting.Unlock()
		f.did = append(f.did, "canceled")
		return e, ctx.Err()
	}
	f.noting.Lock()
	defer f.noting.Unlock()
	if f.failures > 0 {
		f.failures--
		return portTask{publish: e.publish, unused: e.unused, arrived: e.arrived}, errors.New("no answer")
	}
	return portTask{}, nil
}

// answer stands in for the prober. A guest that runs answers for any known address.
func (f *followed) answer(_ context.Context, q probe.GuestQuestion) (probe.Answers, error) {
	f.noting.Lock()
	defer f.noting.Unlock()
	switch {
	case f.paused:
	case f.keepsAddress:
		return probe.Answers{q.Addrs[0]: probe.Yes}, nil
	case len(q.KnownAddrs) > 0:
		return probe.Answers{q.Addrs[0]: probe.No}, nil
	}
	return nil, nil
}

func (f *followed) handleSighting(seen ...watcher.Sighting) {
	for _, e := range seen {
		f.handleObservation(watcher.Observation{Key: "vm", At: time.Now(), Seen: e})
	}
}

// tasks returns the tasks since the last call of want.
func (f *followed) tasks() []string {
	synctest.Wait()
	f.noting.Lock()
	defer f.noting.Unlock()
	return f.did
}

func (f *followed) want(t *testing.T, after time.Duration, want ...string) {
	t.Helper()
	time.Sleep(after)
	synctest.Wait()
	f.noting.Lock()
	defer f.noting.Unlock()
	if diff := cmp.Diff(want, f.did); diff != "" {
		t.Errorf("tasks (-want +got):\n%s", diff)
	}
	f.did = nil
}

// fail sets how many of the next tasks fail.
func (f *followed) fail(tasks int) {
	f.noting.Lock()
	defer f.noting.Unlock()
	f.failures = tasks
}

func arpOf(addr string) watcher.ARP { return watcher.ARP{Sender: netip.MustParseAddr(addr)} }

// TestGuestPortsFollows checks that everything seen during a task leads to one more task, with the latest state.
func TestGuestPortsFollows(t *testing.T) {
	runPorts(t, func(*guestPort) {}, func(f *followed) {
		f.handleSighting(watcher.Ack{Lease: cnitest.Lease("192.0.2.20")})
		synctest.Wait()
		f.handleSighting(watcher.Discover{}, watcher.Ack{Lease: cnitest.Lease("192.0.2.30")}, watcher.Discover{})
		f.want(t, time.Second,
			"0s DHCPAddressChanged bound 192.0.2.20 release 192.0.2.10",
			"100ms DHCPAddressChanged open 192.0.2.30")
		f.handleSighting(watcher.Request{}, arpOf("192.0.2.30"), watcher.RARP{})
		f.want(t, 5*time.Second)
	})
}

// TestGuestPortsTriesAgain checks that a task that fails is tried
// again at growing intervals, and at once when something new is seen.
func TestGuestPortsTriesAgain(t *testing.T) {
	runPorts(t, func(*guestPort) {}, func(f *followed) {
		f.fail(4)
		f.handleSighting(watcher.Ack{Lease: cnitest.Lease("192.0.2.20")})
		f.want(t, 5*time.Second,
			"0s DHCPAddressChanged bound 192.0.2.20 release 192.0.2.10",
			"1.1s bound 192.0.2.20 release 192.0.2.10",
			"3.2s bound 192.0.2.20 release 192.0.2.10")
		f.handleSighting(watcher.Discover{})
		f.want(t, 50*time.Second, "5s open 192.0.2.20 release 192.0.2.10", "6.1s open 192.0.2.20 release 192.0.2.10", "27s DHCPLeaseGivenUp open 192.0.2.20")
	})
}

// TestGuestPortsResumes checks that the daemon finishes what a former daemon has left to do.
func TestGuestPortsResumes(t *testing.T) {
	unused := cnitest.Lease("192.0.2.99")
	runPorts(t, func(p *guestPort) { p.todo = portTask{publish: true, unused: &unused} }, func(f *followed) {
		f.want(t, time.Second, "0s open 192.0.2.10 release 192.0.2.99")
	})
}

// TestGuestPortsDeadline checks that the daemon reports a port that is open
// for too long, and a lease that ends, even if it sees no more frames.
func TestGuestPortsDeadline(t *testing.T) {
	runPorts(t, func(*guestPort) {}, func(f *followed) {
		f.want(t, 2*time.Hour, "1m0s PortSecurityOpen", "1h0m0s DHCPProbeExpired open invalid IP")
	})
}

// TestGuestPortsAnswered checks that the REQUESTs of a guest that OVN
// answers are handled at once, and from then on only about once a second.
func TestGuestPortsAnswered(t *testing.T) {
	runPorts(t, func(p *guestPort) { p.state = watcher.NewState(time.Now()); p.state.Answered = true }, func(f *followed) {
		for range 25 {
			f.handleSighting(watcher.Request{})
			time.Sleep(100 * time.Millisecond)
		}
		f.want(t, time.Minute, "0s watcher.Request", "1.1s watcher.Request", "2.2s watcher.Request", "3.3s watcher.Request")
	})
}

// TestSecondAddress checks that a guest which still has its address keeps it, and isn't asked while it checks a new lease.
func TestSecondAddress(t *testing.T) {
	runPorts(t, func(p *guestPort) { p.state.Chooses = true }, func(f *followed) {
		f.keepsAddress = true
		f.onAddressLearned("vm", cnitest.Lease("192.0.2.21"))
		f.want(t, time.Minute, "0s PortSecurityDropped bound 192.0.2.10")
		f.handleSighting(arpOf("0.0.0.0"), arpOf("192.0.2.22"))
		f.want(t, settleTime, "1m3s PortSecurityDropped")
		f.keepsAddress = false                // another check would show
		f.handleSighting(arpOf("192.0.2.22")) // the guest's answer
		f.want(t, time.Minute)
	})
}

// TestGuestPortsLearned checks that a port gets an address that the controller has learned at once, unless the port
// has that address already or is bound.
func TestGuestPortsLearned(t *testing.T) {
	learned := func(addr string) dhcp.Lease {
		return dhcp.Lease{Addr: netip.MustParsePrefix(addr + "/24"), HardwareAddr: cnitest.Lease(addr).HardwareAddr}
	}
	runPorts(t, func(p *guestPort) { p.state.Chooses = true }, func(f *followed) {
		f.onAddressLearned("vm", learned("192.0.2.10"))
		f.onAddressLearned("gone", learned("192.0.2.20"))
		f.want(t, time.Second)
		f.onAddressLearned("vm", learned("192.0.2.21"))
		f.onAddressLearned("vm", learned("192.0.2.21"))
		synctest.Wait()
		f.onAddressLearned("vm", learned("192.0.2.22"))
		f.want(t, time.Second, "1s DHCPAddressChanged bound 192.0.2.21 release 192.0.2.10")
		f.handleSighting(arpOf("192.0.2.22"))
		f.want(t, time.Second, "2s open 192.0.2.21")
		f.onAddressLearned("vm", learned("192.0.2.22"))
		f.want(t, time.Hour, "3s DHCPAddressChanged bound 192.0.2.22")
	})
	runPorts(t, func(p *guestPort) { p.awaited, p.state.Chooses = true, true }, func(f *followed) {
		f.onAddressLearned("vm", learned("192.0.2.21")) // the guest still runs elsewhere
		f.want(t, time.Hour)
	})
}

// TestGuestPortsForgets checks that no more is done for a port after it was forgotten.
func TestGuestPortsForgets(t *testing.T) {
	runPorts(t, func(*guestPort) {}, func(f *followed) {
		f.fail(100)
		f.handleSighting(watcher.Ack{Lease: cnitest.Lease("192.0.2.20")})
		synctest.Wait()
		f.stopWatching("vm")
		f.handleSighting(watcher.Discover{})
		f.want(t, time.Hour, "0s DHCPAddressChanged bound 192.0.2.20 release 192.0.2.10", "canceled")
	})
}

// TestGuestPortsGone checks that nothing is done for a port whose interface is gone.
func TestGuestPortsGone(t *testing.T) {
	runPorts(t, func(*guestPort) {}, func(f *followed) {
		f.handleSighting(watcher.Gone{}, watcher.Ack{Lease: cnitest.Lease("192.0.2.20")})
		f.want(t, 2*time.Hour)
	})
}

// TestGuestPortsBounded checks that a guest that starts over all the time causes only about one task a second.
func TestGuestPortsBounded(t *testing.T) {
	runPorts(t, func(*guestPort) {}, func(f *followed) {
		for range 1000 {
			f.handleSighting(watcher.Discover{}, watcher.Ack{Lease: cnitest.Lease("192.0.2.10")})
			time.Sleep(50 * time.Millisecond)
		}
		f.noting.Lock()
		defer f.noting.Unlock()
		if n := len(f.did); n < 12 || n > 65 {
			t.Errorf("%d tasks in 50 s", n)
		}
	})
}

// TestUnusedLease checks that an ADD's lease is released if the server still has it beside the guest's own.
func TestUnusedLease(t *testing.T) {
	now := time.Now()
	probe := cnitest.Lease("192.0.2.10")
	with := func(addr string, change func(*dhcp.Lease)) dhcp.Lease {
		l := cnitest.Lease(addr)
		change(&l)
		return l
	}
	duid := func(l *dhcp.Lease) { l.ClientID = []byte{255, 1} }
	for _, c := range []struct {
		name  string
		guest dhcp.Lease
		at    time.Time
		want  bool
	}{
		{"the guest's client has another identifier", with("192.0.2.20", duid), now, true},
		{"another server has granted it", with("192.0.2.20", func(l *dhcp.Lease) { l.Server = netip.MustParseAddr("192.0.2.3") }), now, true},
		{"it is static", dhcp.Lease{Addr: netip.MustParsePrefix("192.0.2.20/24")}, now, true},
		{"it has none", dhcp.Lease{}, now, true},
		{"it has come to have the address", with("192.0.2.10", duid), now, false},
		{"the server has moved the client", cnitest.Lease("192.0.2.20"), now, false},
		{"it has ended", with("192.0.2.20", duid), now.Add(2 * time.Hour), false},
	} {
		if got := dhcp.Releasable(c.at, probe, dhcp.Successors{Instead: c.guest}); got != c.want {
			t.Errorf("%s: %v", c.name, got)
		}
	}
}

// TestGuestPortsAwaits checks that a guest that migrates here is followed, with its
// lease, once it has announced itself. No other frame shows that it has arrived.
func TestGuestPortsAwaits(t *testing.T) {
	before := cnitest.Lease("192.0.2.10")
	awaited := func(p *guestPort) { p.awaited = true }
	runPorts(t, awaited, func(f *followed) {
		f.handleSighting(watcher.Inform{}, arpOf("192.0.2.10"), watcher.ForeignMAC{}, watcher.ARP{Sender: netip.IPv4Unspecified(), Gratuitous: true}, watcher.Ack{Lease: cnitest.Lease("192.0.2.20")})
		f.want(t, 2*time.Hour) // not even the end of the old lease matters
		f.fail(1)
		f.handleSighting(watcher.RARP{}, watcher.RARP{}, watcher.Neighbor{Announces: true})
		f.want(t, 2*time.Second, "2h0m0s arrived", "2h0m1.1s arrived")
		before.Expires = time.Now().Add(time.Hour)
		f.update("vm", func(p *guestPort, now time.Time) {
			p.resumeAfterMigration(now, watcher.Migrated(now, podnet.StateBound, before), nil)
		})
		asks, uses := watcher.Neighbor{Tentative: true}, watcher.Neighbor{}
		f.handleSighting(asks, uses) // OVN doesn't let the question pass yet, so it doesn't count
		f.fail(1)                    // the way is open, but the annotation can't be written
		f.want(t, 2*time.Second, "2h0m2s announce", "2h0m2.1s bound 192.0.2.10", "2h0m3.2s bound 192.0.2.10")
		f.handleSighting(asks)
		if diff := cmp.Diff([]watcher.Sighting{uses, asks}, f.heard, cmpopts.EquateComparable(netip.Addr{})); diff != "" {
			t.Errorf("of IPv6 counts (-want +got):\n%s", diff)
		}
		f.handleSighting(watcher.RARP{}, arpOf("192.0.2.10"))
		f.want(t, time.Minute)
		f.handleSighting(watcher.Ack{Lease: cnitest.Lease("192.0.2.20")})
		f.want(t, time.Second, "2h1m4s DHCPAddressChanged bound 192.0.2.20")
	})
	runPorts(t, awaited, func(f *followed) { // retried every minute: nobody reaches the guest before it succeeds
		f.fail(20)
		f.handleSighting(watcher.RARP{})
		time.Sleep(10 * time.Minute)
		f.fail(0)
		tried := len(f.tasks())
		time.Sleep(longestRetry + time.Second)
		if now := len(f.tasks()); now != tried+1 {
			t.Errorf("told %d times within a minute after all is well, want once", now-tried)
		}
	})
	for _, seen := range []watcher.Sighting{watcher.Neighbor{Announces: true}, watcher.Discover{}, watcher.Request{}, watcher.ARP{Sender: before.Addr.Addr(), Gratuitous: true}, nil} {
		runPorts(t, awaited, func(f *followed) {
			if f.handleSighting(seen); seen == nil {
				f.update("vm", func(p *guestPort, _ time.Time) { p.markGuestArrived() }) // KubeVirt has said so
			}
			f.want(t, time.Second, "0s arrived")
		})
	}
}

// TestAbsentGuestIsNotOverdue checks that the time for confirming an address counts from the guest's arrival.
func TestAbsentGuestIsNotOverdue(t *testing.T) {
	absent := func(p *guestPort) {
		p.state.Absent = true
		p.state.Lease.Expires = time.Now().Add(time.Hour)
	}
	for _, arrive := range []func(*followed){
		func(f *followed) { f.update("vm", (*guestPort).onGuestPresent) },
		func(f *followed) { f.handleSighting(watcher.RARP{}) },
		func(f *followed) { f.handleSighting(arpOf("192.0.2.77")) },
	} {
		runPorts(t, absent, func(f *followed) {
			f.want(t, 10*time.Minute)
			arrive(f)
			f.want(t, 30*time.Second, "10m0s")          // the record is written
			f.update("vm", (*guestPort).onGuestPresent) // any later change of the pod
			f.want(t, time.Minute, "11m0s PortSecurityOpen")
		})
	}
	runPorts(t, absent, func(f *followed) { // the address goes with the lease, but the guest has missed nothing
		f.want(t, 2*time.Hour, "1h0m0s open invalid IP")
	})
}

func TestPortThatPanicsWaitsForItsRestart(t *testing.T) {
	runPorts(t, func(*guestPort) {}, func(f *followed) {
		restarts := 0
		f.restart = func(string) { restarts++ }
		f.attachments.Panics = panics.NewCatcher(f.log)
		f.attachments.Panics.Inject = func(moment string) bool { return moment == "before guest vm" }
		for range 3 {
			f.update("vm", func(*guestPort, time.Time) {})
			synctest.Wait()
		}
		if restarts != 1 {
			t.Errorf("the port has asked for %d restarts, want 1", restarts)
		}
	})
}

// TestArrivalReachesOtherPorts checks that one announcement is enough for all ports of a guest, without an update of its pod.
func TestArrivalReachesOtherPorts(t *testing.T) {
	migrating := func(p *guestPort) {
		p.awaited = true
		p.record.SourceVM = "default/vm"
	}
	runPorts(t, migrating, func(f *followed) {
		vlan := state.Attachment{IfName: "0123456789a-t00"}
		port := newGuestPort(time.Now(), vlan, state.GuestPort{Awaited: true})
		if err := errors.Join(f.attachments.Put(vlan.Key(), vlan), f.add(port, nil)); err != nil {
			t.Fatal(err)
		}
		f.handleSighting(watcher.RARP{})
		time.Sleep(time.Second)
		if got := strings.Join(f.tasks(), ", "); strings.Count(got, "arrived") != 2 {
			t.Errorf("the tasks are %s", got)
		}
	})
}
