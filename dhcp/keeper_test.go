// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/seed"
)

// TestKeeperRenews: over two days, the Keeper renews a lease of an hour at each T1.
// It sends one ARP request and one REQUEST for that, and reports the renewed lease.
func TestKeeperRenews(t *testing.T) {
	onStage(t, func(s *stage) {
		began := time.Now()
		lease := s.acquire("a")
		if diff := cmp.Diff([]string{"discover", "select"}, s.took()); diff != "" {
			t.Fatal(diff)
		}
		renewals := 0
		for time.Since(began) < 48*time.Hour {
			s.until(lease.Renew.Add(-time.Second))
			if got := s.took(); len(got) != 0 {
				t.Fatalf("sent before T1: %v", got)
			}
			s.until(lease.Renew.Add(45 * time.Second)) // the fuzz is at most a 32nd of 22.5 minutes
			s.mu.Lock()
			frames := s.sent
			s.mu.Unlock()
			if len(frames) != 2 || frames[0].kind() != "arp" || frames[1].kind() != "renew" {
				t.Fatalf("sent %v", s.took())
			}
			m := frames[1].dhcp
			want := dhcpv4.Options{53: {3}, 61: lease.ClientID, 12: []byte("web-0"), 57: {0x05, 0x78}, 55: DefaultRequest()}
			if diff := cmp.Diff(want, m.Options); diff != "" {
				t.Errorf("options (-want +got):\n%s", diff)
			}
			s.took()
			renewed, ok := s.k.Lease("a")
			if !ok || !renewed.Acquired.Equal(frames[1].at) || renewed.Expires.Sub(renewed.Acquired) != time.Hour {
				t.Fatalf("lease %v", renewed)
			}
			want1 := fmt.Sprintf("a: 192.0.2.77 to 192.0.2.77 until %s", renewed.Expires.Format(time.RFC3339))
			if diff := cmp.Diff([]string{want1}, s.heard()); diff != "" {
				t.Fatalf("told (-want +got):\n%s", diff)
			}
			lease = renewed
			renewals++
		}
		if renewals < 90 || s.ports != 0 {
			t.Errorf("%d renewals, %d ports open", renewals, s.ports)
		}
	})
}

// TestKeeperRebinds: the lease's server is gone for good. From T2 on, another
// server prolongs the lease, and the next renewal goes to that server.
func TestKeeperRebinds(t *testing.T) {
	onStage(t, func(s *stage) {
		lease := s.acquire("a")
		s.took()
		s.serve(func(f sent) [][]byte {
			if bytes.Equal(f.frame[30:34], serverIP.AsSlice()) {
				return nil
			}
			return honest(f, option(dhcpv4.OptionServerIdentifier, otherServerIP.AsSlice()...))
		})
		s.until(lease.Rebind.Add(-time.Microsecond))
		tries := s.took()
		if len(tries) < 4 || len(tries) > 8 || slices.ContainsFunc(tries, func(k string) bool { return k != "renew" }) {
			t.Errorf("sent in RENEWING: %v", tries)
		}
		s.until(lease.Rebind.Add(20 * time.Second))
		if diff := cmp.Diff([]string{"rebind"}, s.took()); diff != "" {
			t.Fatal(diff)
		}
		rebound, _ := s.k.Lease("a")
		if rebound.Server != otherServerIP || rebound.Addr != lease.Addr {
			t.Errorf("lease %v", rebound)
		}
		s.until(rebound.Renew.Add(time.Minute))
		s.mu.Lock()
		last := s.sent[len(s.sent)-1]
		s.mu.Unlock()
		if last.kind() != "renew" || !bytes.Equal(last.frame[30:34], otherServerIP.AsSlice()) {
			t.Errorf("sent %v to % x", last.kind(), last.frame[30:34])
		}
	})
}

// TestKeeperLoses: without a server, a lease is lost when it
// expires. The Keeper then looks for a new one, even for days.
func TestKeeperLoses(t *testing.T) {
	onStage(t, func(s *stage) {
		lease := s.acquire("a")
		s.serve(silent)
		s.until(lease.Expires.Add(-time.Millisecond))
		if _, ok := s.k.Lease("a"); !ok || len(s.heard()) != 0 {
			t.Error("lost before its time")
		}
		if got := s.took(); got[len(got)-1] != "rebind" {
			t.Errorf("sent %v", got)
		}
		s.until(lease.Expires)
		if diff := cmp.Diff([]string{"a: 192.0.2.77 lost"}, s.heard()); diff != "" {
			t.Error(diff)
		}
		if _, ok := s.k.Lease("a"); ok {
			t.Error("there is still a lease")
		}
		if diff := cmp.Diff([]string{"discover 192.0.2.77"}, s.took()); diff != "" {
			t.Error(diff)
		}
		// Days later it still tries, every three minutes for ten seconds.
		s.until(lease.Expires.Add(72 * time.Hour))
		s.took()
		s.until(lease.Expires.Add(78 * time.Hour))
		if n := len(s.took()) / 8; n < 100 || n > 150 || s.ports > 1 {
			t.Errorf("about %d tries in six hours", n)
		}
		s.serve(func(f sent) [][]byte { return honest(f, yiaddr("192.0.2.78")) })
		s.until(lease.Expires.Add(79 * time.Hour))
		now, ok := s.k.Lease("a")
		if !ok || now.Addr.Addr() != netip.MustParseAddr("192.0.2.78") {
			t.Fatalf("lease %v", now)
		}
		if got := s.heard(); len(got) == 0 || !strings.HasPrefix(got[0], "a: invalid IP to 192.0.2.78") {
			t.Errorf("told %v", got)
		}
	})
}

// TestKeeperRefused: after a NAK, the Keeper stops using the address, and doesn't ask for it
// again. An ACK for another address counts as a NAK if the client has to probe addresses first.
func TestKeeperRefused(t *testing.T) {
	other := yiaddr("192.0.2.78")
	for name, test := range map[string]struct {
		refuse func(sent) [][]byte
		probe  bool
	}{
		"NAK":                           {refuse: nak},
		"another address, to be probed": {func(f sent) [][]byte { return honest(f, other) }, true},
	} {
		for _, state := range []string{"renewing", "rebinding"} {
			t.Run(name+" while "+state, func(t *testing.T) {
				onStage(t, func(s *stage) {
					lease := s.bound(state, test.probe)
					s.serve(func(f sent) [][]byte {
						if !f.dhcp.ClientIPAddr.IsUnspecified() {
							return test.refuse(f)
						}
						return honest(f, other)
					})
					s.until(lease.Rebind.Add(time.Minute))
					want := map[string]string{"renewing": "renew", "rebinding": "rebind"}[state]
					if diff := cmp.Diff([]string{want, "discover", "select"}, s.took()); diff != "" {
						t.Errorf("sent (-want +got):\n%s", diff)
					}
					told := s.heard()
					if len(told) != 2 || told[0] != "a: 192.0.2.77 lost" || !strings.HasPrefix(told[1], "a: invalid IP to 192.0.2.78") {
						t.Errorf("told %v", told)
					}
				})
			})
		}
	}
}

// TestKeeperMoved: if the server answers a renewal with another address, the client changes over to that one.
func TestKeeperMoved(t *testing.T) {
	for state, want := range map[string]string{"renewing": "renew", "rebinding": "rebind"} {
		t.Run(state, func(t *testing.T) {
			onStage(t, func(s *stage) {
				lease := s.bound(state, false)
				s.serve(func(f sent) [][]byte { return honest(f, yiaddr("192.0.2.78")) })
				s.until(lease.Rebind.Add(time.Minute))
				if diff := cmp.Diff([]string{want}, s.took()); diff != "" {
					t.Errorf("sent (-want +got):\n%s", diff)
				}
				if told := s.heard(); len(told) != 1 || !strings.HasPrefix(told[0], "a: 192.0.2.77 to 192.0.2.78 until") {
					t.Errorf("told %v", told)
				}
				s.restart()
				if now, ok := s.k.Lease("a"); !ok || now.Addr.Addr() != netip.MustParseAddr("192.0.2.78") {
					t.Errorf("lease %v", now)
				}
			})
		})
	}
}

// bound gets a lease for the key a. In the state rebinding, it then lets time pass until just before T2.
func (s *stage) bound(state string, probe bool) Lease {
	s.t.Helper()
	c := client()
	c.Config.Probe = probe
	lease, err := s.k.Acquire(s.t.Context(), "a", c)
	if err != nil {
		s.t.Fatal(err)
	}
	if state == "rebinding" {
		s.serve(silent)
		s.until(lease.Rebind.Add(-time.Millisecond))
	}
	s.took()
	return lease
}

// TestKeeperRefusedAlways: the Keeper doesn't flood a server that offers an address and then always refuses it.
func TestKeeperRefusedAlways(t *testing.T) {
	onStage(t, func(s *stage) {
		lease := s.acquire("a")
		s.serve(nak)
		s.took()
		hours := seed.Count(24)
		s.until(lease.Renew.Add(time.Duration(hours) * time.Hour))
		if n := len(s.took()); n < hours*360 || n > hours*360*3 {
			t.Errorf("%d frames in %d hours", n, hours)
		}
	})
}

// TestKeeperRefusedForMinutes: a server has refused everything for minutes, and may then be silent for a moment.
// Once it is well, the client has a lease within 12 s. Between its tries, the client has no socket open.
func TestKeeperRefusedForMinutes(t *testing.T) {
	for _, restart := range []time.Duration{0, 15 * time.Second} {
		onStage(t, func(s *stage) {
			lease := s.acquire("a")
			s.serve(nak)
			s.until(lease.Renew.Add(30 * time.Minute))
			if s.ports != 0 {
				t.Errorf("%d sockets are open between the tries", s.ports)
			}
			s.serve(silent)
			s.until(time.Now().Add(restart))
			s.serve(func(f sent) [][]byte { return honest(f) })
			s.until(time.Now().Add(12 * time.Second))
			if _, ok := s.k.Lease("a"); !ok {
				t.Errorf("no lease 12 s after the server is well, and was silent for %v", restart)
			}
		})
	}
}

// TestKeeperShort: the Keeper keeps leases of one and two seconds, although every third message is lost.
func TestKeeperShort(t *testing.T) {
	for name, edits := range map[string][]edit{
		"one second":  {leaseTime(time.Second)},
		"T1 after T2": {leaseTime(2 * time.Second), option(dhcpv4.OptionRenewTimeValue, 0, 0, 0, 2), option(dhcpv4.OptionRebindingTimeValue, 0, 0, 0, 1)},
	} {
		t.Run(name, func(t *testing.T) {
			onStage(t, func(s *stage) {
				lost := 0
				s.serve(func(f sent) [][]byte {
					if lost++; lost%3 == 0 { // every third message is lost
						return nil
					}
					return honest(f, edits...)
				})
				began := time.Now()
				s.acquire("a")
				s.until(began.Add(time.Minute))
				if _, ok := s.k.Lease("a"); !ok {
					t.Error("no lease")
				}
				for _, told := range s.heard() {
					if strings.HasSuffix(told, "lost") {
						t.Error(told)
					}
				}
			})
		})
	}
}

// TestKeeperForever: the Keeper keeps a lease that never expires, and sends nothing for it.
func TestKeeperForever(t *testing.T) {
	onStage(t, func(s *stage) {
		s.serve(func(f sent) [][]byte { return honest(f, option(dhcpv4.OptionIPAddressLeaseTime, 255, 255, 255, 255)) })
		s.acquire("a")
		s.took()
		began := time.Now()
		s.until(began.Add(24 * time.Hour))
		s.restart()
		s.until(began.Add(48 * time.Hour))
		if got := s.took(); len(got) != 0 {
			t.Errorf("sent %v", got)
		}
		if _, ok := s.k.Lease("a"); !ok {
			t.Error("no lease")
		}
	})
}

// TestKeeperMask: if the answer to a renewal has no subnet mask, the lease keeps its mask. A new mask replaces it.
func TestKeeperMask(t *testing.T) {
	for want, e := range map[int]edit{24: option(dhcpv4.OptionSubnetMask), 25: option(dhcpv4.OptionSubnetMask, 255, 255, 255, 128)} {
		onStage(t, func(s *stage) {
			lease := s.acquire("a")
			s.serve(func(f sent) [][]byte { return honest(f, e) })
			s.until(lease.Rebind)
			now, _ := s.k.Lease("a")
			if now.Addr.Bits() != want || now.Acquired.Equal(lease.Acquired) {
				t.Errorf("address %v, want /%d", now.Addr, want)
			}
		})
	}
}

// TestKeeperResumes: a restarted Keeper goes on in the state that the lease is in by then, and sends nothing early.
func TestKeeperResumes(t *testing.T) {
	for name, test := range map[string]struct {
		down time.Duration
		want []string
	}{
		"before T1":    {10 * time.Minute, nil},
		"after T1":     {35 * time.Minute, []string{"renew"}},
		"after T2":     {55 * time.Minute, []string{"rebind"}},
		"after expiry": {2 * time.Hour, []string{"rebind"}},
	} {
		t.Run(name, func(t *testing.T) {
			onStage(t, func(s *stage) {
				lease := s.acquire("a")
				s.stop()
				s.took()
				s.until(lease.Acquired.Add(test.down))
				s.start()
				s.until(time.Now().Add(5 * time.Minute))
				if diff := cmp.Diff(test.want, s.took()); diff != "" {
					t.Errorf("sent (-want +got):\n%s", diff)
				}
				if _, ok := s.k.Lease("a"); !ok {
					t.Error("no lease")
				}
			})
		})
	}
}

// TestKeeperReboots: after a restart of the machine, a lease in the machine's own network namespace is
// confirmed before it is used. If the server refuses it or doesn't know it, the client gets a new one.
func TestKeeperReboots(t *testing.T) {
	for name, test := range map[string]struct {
		server func(sent) [][]byte
		want   []string
	}{
		"confirmed": {func(f sent) [][]byte { return honest(f) }, []string{"reboot"}},
		"refused": {func(f sent) [][]byte {
			if !f.dhcp.Options.Has(dhcpv4.OptionServerIdentifier) {
				return nak(f)
			}
			return honest(f)
		}, []string{"reboot", "discover", "select"}},
		"unknown": {func(f sent) [][]byte {
			if f.dhcp.MessageType() == dhcpv4.MessageTypeRequest && !f.dhcp.Options.Has(dhcpv4.OptionServerIdentifier) {
				return nil
			}
			return honest(f)
		}, []string{"reboot", "reboot", "reboot", "reboot", "reboot", "discover 192.0.2.77", "select"}},
	} {
		t.Run(name, func(t *testing.T) {
			onStage(t, func(s *stage) {
				c := client()
				c.Netns = ""
				if _, err := s.k.Acquire(s.t.Context(), "a", c); err != nil {
					t.Fatal(err)
				}
				s.stop()
				s.took()
				s.boot = "boot2"
				s.serve(test.server)
				s.start()
				s.until(time.Now().Add(time.Minute))
				if diff := cmp.Diff(test.want, s.took()); diff != "" {
					t.Errorf("sent (-want +got):\n%s", diff)
				}
				if got := s.heard(); len(got) != 1 || !strings.HasPrefix(got[0], "a: invalid IP to 192.0.2.77") {
					t.Errorf("told %v", got)
				}
			})
		})
	}
}

// TestKeeperAcquireAgain: all calls of Acquire for one client return the same lease, even if they
// come at once. If the client is on another interface by then, the lease is confirmed first.
func TestKeeperAcquireAgain(t *testing.T) {
	onStage(t, func(s *stage) {
		var calls sync.WaitGroup
		for range 20 {
			calls.Go(func() { s.acquire("a") })
		}
		calls.Wait()
		s.restart()
		s.acquire("a")
		if diff := cmp.Diff([]string{"discover", "select"}, s.took()); diff != "" {
			t.Errorf("sent (-want +got):\n%s", diff)
		}
		s.mu.Lock()
		s.currentNetns = "boot/2"
		s.mu.Unlock()
		s.acquire("a")
		if diff := cmp.Diff([]string{"reboot"}, s.took()); diff != "" {
			t.Errorf("sent (-want +got):\n%s", diff)
		}
		if files, _ := filepath.Glob(filepath.Join(s.dir, "*.json")); len(files) != 1 {
			t.Errorf("records %v", files)
		}
	})
}

// TestKeeperOffer: an offer is on disk before the client requests it. So
// it can be given back even if no ACK came and the Keeper was restarted.
func TestKeeperOffer(t *testing.T) {
	for _, crash := range []bool{false, true} {
		onStage(t, func(s *stage) {
			s.serve(func(f sent) [][]byte {
				if f.dhcp.MessageType() == dhcpv4.MessageTypeRequest {
					if b, err := os.ReadFile(filepath.Join(s.dir, "a.json")); err != nil || !bytes.Contains(b, []byte(`"192.0.2.77/24"`)) {
						t.Errorf("no offer on disk: %s, %v", b, err)
					}
					return nil
				}
				return honest(f)
			})
			ctx, cancel := context.WithTimeout(s.t.Context(), time.Second)
			defer cancel()
			if _, err := s.k.Acquire(ctx, "a", client()); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("error %v", err)
			}
			if _, ok := s.k.Lease("a"); ok {
				t.Error("an offer is taken for a lease")
			}
			s.took()
			if crash {
				s.restart()
				s.until(time.Now().Add(time.Minute))
				if got := s.took(); len(got) > 0 {
					t.Errorf("sent %v", got)
				}
			}
			if err := s.k.Release(s.t.Context(), "a"); err != nil {
				t.Error(err)
			}
			if diff := cmp.Diff([]string{"release"}, s.took()); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// TestKeeperLostAcquire: a client has lost its lease, and an Acquire for it fails
// after the OFFER. The Keeper goes on looking for a lease, even after a restart.
func TestKeeperLostAcquire(t *testing.T) {
	for _, crash := range []bool{false, true} {
		onStage(t, func(s *stage) {
			lease := s.acquire("a")
			s.serve(silent)
			s.until(lease.Expires)
			s.serve(func(f sent) [][]byte {
				if f.dhcp.MessageType() == dhcpv4.MessageTypeRequest {
					return nil
				}
				return honest(f)
			})
			ctx, cancel := context.WithTimeout(s.t.Context(), time.Second)
			defer cancel()
			if _, err := s.k.Acquire(ctx, "a", client()); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("error %v", err)
			}
			if crash {
				s.restart()
			}
			s.heard()
			s.serve(func(f sent) [][]byte { return honest(f) })
			s.until(time.Now().Add(10 * time.Minute))
			if now, ok := s.k.Lease("a"); !ok || now.Addr != lease.Addr {
				t.Errorf("lease %v", now)
			}
			if got := s.heard(); len(got) == 0 || !strings.HasPrefix(got[0], "a: invalid IP to 192.0.2.77") {
				t.Errorf("told %v", got)
			}
		})
	}
}

// TestKeeperData: Data returns the caller's data as long as there is a record, in each state and after a restart.
func TestKeeperData(t *testing.T) {
	onStage(t, func(s *stage) {
		s.stop()
		s.cfg.SendRelease = func(context.Context, string, Lease) error { return errors.New("no way") }
		s.start()
		check := func(holds bool, want string) {
			t.Helper()
			if got := string(s.k.Data("a")); got != want || s.k.Holds("a") != holds {
				t.Errorf("data %q, want %q; holds %v, want %v", got, want, s.k.Holds("a"), holds)
			}
		}
		check(false, "")
		c := client()
		c.Data = []byte(`{"via":"br0"}`)
		lease, err := s.k.Acquire(s.t.Context(), "a", c)
		if err != nil {
			t.Fatal(err)
		}
		check(true, `{"via":"br0"}`)
		s.restart()
		s.serve(silent)
		s.until(lease.Expires)
		check(true, `{"via":"br0"}`) // lost
		s.serve(func(f sent) [][]byte { return honest(f) })
		s.until(lease.Expires.Add(10 * time.Minute))
		s.mu.Lock()
		s.currentNetns = ""
		s.mu.Unlock()
		if err := s.k.Release(s.t.Context(), "a"); !errors.Is(err, ErrPending) {
			t.Errorf("error %v", err)
		}
		check(false, `{"via":"br0"}`)
		if err := s.k.Forget(s.t.Context(), "a"); err != nil {
			t.Error(err)
		}
		check(false, "")
	})
}

// TestKeeperReleaseEndsAcquire: Release ends an Acquire at once, however far that has got, and leaves no record.
func TestKeeperReleaseEndsAcquire(t *testing.T) {
	for after := time.Duration(0); after < 4*time.Second; after += 300 * time.Millisecond {
		onStage(t, func(s *stage) {
			s.serve(func(f sent) [][]byte {
				if f.dhcp.MessageType() == dhcpv4.MessageTypeRequest || f.after < time.Second {
					return nil
				}
				return honest(f)
			})
			failed := make(chan error)
			go func() {
				ctx, cancel := context.WithTimeout(s.t.Context(), budget)
				defer cancel()
				_, err := s.k.Acquire(ctx, "a", client())
				failed <- err
			}()
			s.settle() // the Acquire is under way
			time.Sleep(after)
			began := time.Now()
			go func() {
				if err := s.k.Release(s.t.Context(), "a"); err != nil {
					t.Error(err)
				}
			}()
			if err := <-failed; !errors.Is(err, errInterrupted) || time.Since(began) > 0 {
				t.Errorf("after %v: error %v", time.Since(began), err)
			}
			s.settle()
			if kept, pending := s.k.Keys(); len(kept)+len(pending) != 0 {
				t.Errorf("left: %v, %v", kept, pending)
			}
		})
	}
}

// TestKeeperReleaseEndsRenewal: Release ends a renewal that is under way. Only the RELEASE is sent after that.
func TestKeeperReleaseEndsRenewal(t *testing.T) {
	for range 30 {
		onStage(t, func(s *stage) {
			lease := s.acquire("a")
			s.serve(silent)
			s.until(lease.Rebind.Add(time.Minute))
			s.took()
			s.restart() // it asks again at once
			if err := s.k.Release(s.t.Context(), "a"); err != nil {
				t.Error(err)
			}
			if diff := cmp.Diff([]string{"rebind", "release"}, s.took()); diff != "" {
				t.Errorf("sent (-want +got):\n%s", diff)
			}
		})
	}
}

// TestKeeperImpatient: some calls give up waiting for a key, before or after
// the call that holds it ends. Run still renews the lease of that key.
func TestKeeperImpatient(t *testing.T) {
	for _, patience := range []time.Duration{time.Second, 2 * time.Second, 3 * time.Second} {
		onStage(t, func(s *stage) {
			s.serve(func(f sent) [][]byte {
				time.Sleep(time.Second)
				return honest(f)
			})
			var calls sync.WaitGroup
			calls.Go(func() { s.acquire("a") })
			s.settle()
			for range 3 {
				calls.Go(func() {
					ctx, cancel := context.WithTimeout(s.t.Context(), patience)
					defer cancel()
					_, _ = s.k.Acquire(ctx, "a", client())
				})
			}
			calls.Wait()
			s.took()
			lease, _ := s.k.Lease("a")
			s.until(lease.Renew.Add(time.Minute))
			if diff := cmp.Diff([]string{"renew"}, s.took()); diff != "" {
				t.Errorf("patience %v: sent (-want +got):\n%s", patience, diff)
			}
		})
	}
}

// TestKeeperReleaseTogether: fifty concurrent calls of Release send one RELEASE.
func TestKeeperReleaseTogether(t *testing.T) {
	onStage(t, func(s *stage) {
		s.acquire("a")
		s.took()
		var calls sync.WaitGroup
		for range 50 {
			calls.Go(func() {
				if err := s.k.Release(s.t.Context(), "a"); err != nil {
					t.Error(err)
				}
			})
		}
		calls.Wait()
		if diff := cmp.Diff([]string{"release"}, s.took()); diff != "" {
			t.Error(diff)
		}
		if files, _ := filepath.Glob(filepath.Join(s.dir, "*.json")); len(files) != 0 {
			t.Errorf("records %v", files)
		}
	})
}

// TestKeeperReleaseLater: a lease that can't be given back now is given back as soon as
// there is a way to the server, even after a restart. An expired lease is not given back.
func TestKeeperReleaseLater(t *testing.T) {
	for name, test := range map[string]struct {
		back    time.Duration // when the interface is back
		restart bool
		other   bool // there is another way then, but no interface
		want    []string
	}{
		"at once":       {want: []string{"release"}},
		"later":         {back: 20 * time.Minute, want: []string{"release"}},
		"after restart": {back: 20 * time.Minute, restart: true, want: []string{"release"}},
		"another way":   {back: 20 * time.Minute, other: true, want: []string{"a: by another way"}},
		"never":         {back: 2 * time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			onStage(t, func(s *stage) {
				began := time.Now()
				s.stop()
				s.cfg.SendRelease = func(_ context.Context, key string, lease Lease) error {
					if test.other && time.Since(began) >= test.back {
						return s.note(key + ": by another way")
					}
					return errors.New("no way")
				}
				s.start()
				s.acquire("a")
				s.took()
				if test.back > 0 {
					s.currentNetns = ""
				}
				if err := s.k.Release(s.t.Context(), "a"); errors.Is(err, ErrPending) != (test.back > 0) {
					t.Errorf("error %v", err)
				}
				if _, pending := s.k.Keys(); len(pending) == 1 != (test.back > 0) {
					t.Errorf("pending %v", pending)
				}
				if test.restart {
					s.restart()
				}
				s.until(began.Add(test.back))
				if !test.other {
					s.mu.Lock()
					s.currentNetns = "boot/1"
					s.mu.Unlock()
				}
				s.until(began.Add(test.back + 11*time.Minute))
				if diff := cmp.Diff(test.want, append(s.took(), s.heard()...)); diff != "" {
					t.Errorf("(-want +got):\n%s", diff)
				}
				if kept, pending := s.k.Keys(); len(kept)+len(pending) != 0 {
					t.Errorf("left: %v, %v", kept, pending)
				}
			})
		})
	}
}

// TestKeeperSuccessor: the Keeper sends no RELEASE for a lease that somebody else has, or may have, by now.
func TestKeeperSuccessor(t *testing.T) {
	for name, test := range map[string]struct {
		successors func(context.Context, string, Lease) (Successors, error)
		succeed    func(s *stage) error
		pending    bool
	}{
		"elsewhere": {
			func(context.Context, string, Lease) (Successors, error) { return Successors{Client: true}, nil },
			func(s *stage) error { return s.k.Release(s.t.Context(), "a") }, false,
		},
		"nobody knows": {
			func(context.Context, string, Lease) (Successors, error) {
				return Successors{}, errors.New("API is down")
			},
			func(s *stage) error { return s.k.Release(s.t.Context(), "a") }, true,
		},
		"newer key": {nil, func(s *stage) error {
			s.acquire("b")
			s.took()
			return s.k.Release(s.t.Context(), "a")
		}, false},
		"newer key, and another interface": {nil, func(s *stage) error {
			// A server knows a client by its client identifier, not by its hardware address.
			c := client()
			c.Config.ClientID = append([]byte{1}, clientHW...)
			c.Config.HardwareAddr = []byte{2, 0, 0, 0, 0, 9}
			s.serve(func(f sent) [][]byte {
				return honest(f, func(m *dhcpv4.DHCPv4) { m.ClientHWAddr = f.dhcp.ClientHWAddr })
			})
			if _, err := s.k.Acquire(s.t.Context(), "b", c); err != nil {
				return err
			}
			s.took()
			return s.k.Release(s.t.Context(), "a")
		}, false},
		"forgotten": {nil, func(s *stage) error { return s.k.Forget(s.t.Context(), "a") }, false},
	} {
		t.Run(name, func(t *testing.T) {
			onStage(t, func(s *stage) {
				s.stop()
				s.cfg.Successors = test.successors
				s.start()
				s.acquire("a")
				s.took()
				if err := test.succeed(s); errors.Is(err, ErrPending) != test.pending {
					t.Errorf("error %v", err)
				}
				if got := s.took(); len(got) != 0 {
					t.Errorf("sent %v", got)
				}
				if kept, pending := s.k.Keys(); slices.Contains(kept, "a") || len(pending) == 1 != test.pending {
					t.Errorf("left: %v, %v", kept, pending)
				}
			})
		})
	}
}

// TestKeeperGoneWhileLost: if the network namespace of a client without
// a lease is gone, the Keeper reports that, and forgets the client.
func TestKeeperGoneWhileLost(t *testing.T) {
	for name, test := range map[string]struct {
		server func(sent) [][]byte
		want   []string
	}{
		"expired": {silent, []string{"a: 192.0.2.77 lost", "a: 192.0.2.77 gone"}},
		"refused": {nak, []string{"a: 192.0.2.77 lost", "a: invalid IP gone"}},
	} {
		for _, down := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, down: %v", name, down), func(t *testing.T) {
				onStage(t, func(s *stage) {
					lease := s.acquire("a")
					s.serve(test.server)
					s.until(lease.Expires.Add(time.Second))
					if down {
						s.stop()
					}
					s.mu.Lock()
					s.currentNetns = ""
					s.mu.Unlock()
					if down {
						s.start()
					}
					s.until(lease.Expires.Add(time.Hour))
					if diff := cmp.Diff(test.want, s.heard()); diff != "" {
						t.Errorf("told (-want +got):\n%s", diff)
					}
					if kept, pending := s.k.Keys(); len(kept)+len(pending) != 0 {
						t.Errorf("left: %v, %v", kept, pending)
					}
				})
			})
		}
	}
}

// TestKeeperGoneWithOffer: the interface disappears after a REQUEST, so the server
// may have granted the lease. The caller can give it back until it expires.
func TestKeeperGoneWithOffer(t *testing.T) {
	for name, test := range map[string]struct {
		react bool
		want  []string
	}{
		"given back": {true, []string{"a: 192.0.2.77 lost", "a: 192.0.2.77 gone", "a: by another way"}},
		"left alone": {false, []string{"a: 192.0.2.77 lost", "a: 192.0.2.77 gone"}},
	} {
		t.Run(name, func(t *testing.T) {
			onStage(t, func(s *stage) {
				s.stop()
				gone := s.cfg.OnGone
				s.cfg.OnGone = func(ctx context.Context, key string, lease Lease) {
					gone(ctx, key, lease)
					if test.react {
						time.Sleep(5 * time.Second) // it has other things to undo first
						if err := s.k.Release(ctx, key); err != nil {
							t.Error(err)
						}
					}
				}
				s.cfg.SendRelease = func(_ context.Context, key string, _ Lease) error { return s.note(key + ": by another way") }
				s.start()
				lease := s.acquire("a")
				s.serve(silent)
				s.until(lease.Expires.Add(time.Millisecond))
				s.serve(func(f sent) [][]byte {
					if f.dhcp.MessageType() == dhcpv4.MessageTypeDiscover {
						return honest(f)
					}
					return nil
				})
				s.until(lease.Expires.Add(5 * time.Second))
				s.mu.Lock()
				s.currentNetns = ""
				s.mu.Unlock()
				s.until(lease.Expires.Add(10 * time.Minute))
				if kept, pending := s.k.Keys(); len(kept)+len(pending) != 0 == test.react {
					t.Errorf("before its time ends: %v, %v", kept, pending)
				}
				s.until(lease.Expires.Add(2 * time.Hour))
				if diff := cmp.Diff(test.want, s.heard()); diff != "" {
					t.Errorf("told (-want +got):\n%s", diff)
				}
				if kept, pending := s.k.Keys(); len(kept)+len(pending) != 0 {
					t.Errorf("left: %v, %v", kept, pending)
				}
			})
		})
	}
}

// TestKeeperMoves: after a Move, a Release of the old key does
// nothing. An Acquire of the new key has the lease confirmed first.
func TestKeeperMoves(t *testing.T) {
	onStage(t, func(s *stage) {
		lease := s.acquire("old")
		if err := s.k.Move(s.t.Context(), "old", "new"); err != nil {
			t.Fatal(err)
		}
		s.took()
		s.restart()
		s.until(lease.Rebind)
		if err := s.k.Release(s.t.Context(), "old"); err != nil {
			t.Fatal(err)
		}
		if got := append(s.took(), s.heard()...); len(got) != 0 {
			t.Errorf("before the new one is there: %v", got)
		}
		s.acquire("new")
		if diff := cmp.Diff([]string{"reboot"}, s.took()); diff != "" {
			t.Error(diff)
		}
		if err := s.k.Move(s.t.Context(), "nothing", "new"); err != nil {
			t.Error(err)
		}
		if _, ok := s.k.Lease("new"); !ok {
			t.Error("no lease")
		}
	})
}

// TestKeeperMovesToSameKey makes the calls of an ADD that finds the record of an earlier attachment of the same
// interface. The Move must not wait for its own lock, nor drop the lease.
func TestKeeperMovesToSameKey(t *testing.T) {
	onStage(t, func(s *stage) {
		s.acquire("a")
		s.took()
		ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
		defer cancel()
		if err := s.k.Move(ctx, "a", "a"); err != nil {
			t.Fatal(err)
		}
		if _, ok := s.k.Lease("a"); ok {
			t.Error("the lease is in use before a server has confirmed it")
		}
		s.acquire("a")
		if diff := cmp.Diff([]string{"reboot"}, s.took()); diff != "" {
			t.Error(diff)
		}
	})
}

// TestKeeperGone: the Keeper reports once that an interface is gone. If the caller does
// nothing, the lease is forgotten when it expires. Without OnGone, the lease is given back.
func TestKeeperGone(t *testing.T) {
	for name, test := range map[string]struct {
		down    bool // the interface disappears while no Keeper runs
		netnsID string
		react   string
		want    []string
	}{
		"while down":        {down: true, want: []string{"a: 192.0.2.77 gone"}},
		"while running":     {want: []string{"a: 192.0.2.77 gone"}},
		"another namespace": {down: true, netnsID: "boot/2", want: []string{"a: 192.0.2.77 gone"}},
		"forgotten":         {down: true, react: "forget"},
		"released":          {down: true, react: "release", want: []string{"a: by another way"}},
	} {
		t.Run(name, func(t *testing.T) {
			onStage(t, func(s *stage) {
				lease := s.acquire("a")
				s.took()
				s.stop()
				switch test.react {
				case "forget":
					s.cfg.OnGone = func(ctx context.Context, key string, _ Lease) {
						if err := s.k.Forget(ctx, key); err != nil {
							t.Error(err)
						}
					}
				case "release":
					s.cfg.OnGone = nil
					s.cfg.SendRelease = func(_ context.Context, key string, _ Lease) error { return s.note(key + ": by another way") }
				}
				if !test.down {
					s.start()
				}
				s.mu.Lock()
				s.currentNetns = test.netnsID
				s.mu.Unlock()
				if test.down {
					s.start()
				}
				s.settle()
				if kept, _ := s.k.Keys(); test.react != "" && len(kept) != 0 {
					t.Errorf("kept %v", kept)
				}
				s.until(lease.Expires.Add(time.Minute))
				if diff := cmp.Diff(test.want, s.heard()); diff != "" {
					t.Errorf("told (-want +got):\n%s", diff)
				}
				if got := s.took(); len(got) != 0 {
					t.Errorf("sent %v", got)
				}
				if kept, pending := s.k.Keys(); len(kept)+len(pending) != 0 {
					t.Errorf("left: %v, %v", kept, pending)
				}
			})
		})
	}
}

// TestKeeperRetriesCallback: the Keeper repeats a failed callback until it succeeds, even after a restart.
func TestKeeperRetriesCallback(t *testing.T) {
	onStage(t, func(s *stage) {
		lease := s.acquire("a")
		s.refuse = errors.New("API is down")
		s.serve(func(f sent) [][]byte { return honest(f, option(dhcpv4.OptionRouter, 192, 0, 2, 9)) })
		s.until(lease.Renew.Add(10 * time.Minute))
		if n := len(s.heard()); n < 10 || n > 25 {
			t.Errorf("told %d times in ten minutes", n)
		}
		s.restart()
		s.until(time.Now().Add(time.Second))
		if n := len(s.heard()); n == 0 {
			t.Error("not told after a restart")
		}
		s.mu.Lock()
		s.refuse = nil
		s.mu.Unlock()
		s.until(time.Now().Add(2 * time.Minute))
		now, _ := s.k.Lease("a")
		if told := s.heard(); len(told) != 1 || !strings.HasSuffix(told[0], now.Expires.Format(time.RFC3339)) {
			t.Errorf("told %v when it worked, want the lease until %v once", told, now.Expires)
		}
	})
}

// TestKeeperTakesBack checks that the caller hears of a lease that it may have given up already, though the server
// grants the same one again.
func TestKeeperTakesBack(t *testing.T) {
	for _, crash := range []bool{false, true} {
		onStage(t, func(s *stage) {
			var old Lease
			s.cfg.OnChange = func(_ context.Context, _ string, before, _ Lease) error {
				old = before
				return nil
			}
			s.restart()
			lease := s.acquire("a")
			s.set(func() { s.refuse = errors.New("API is down") })
			s.serve(silent)
			s.until(lease.Expires.Add(time.Minute))
			if crash {
				s.restart()
			}
			s.serve(func(f sent) [][]byte { return honest(f) })
			s.until(time.Now().Add(10 * time.Minute))
			if old.Addr != lease.Addr || !old.Acquired.IsZero() {
				t.Errorf("told that %v, acquired at %v, has changed", old.Addr, old.Acquired)
			}
		})
	}
}

// TestKeeperAbandons checks that the caller gives up an address that it may have begun to use, besides the former one.
func TestKeeperAbandons(t *testing.T) {
	for _, crash := range []bool{false, true} {
		onStage(t, func(s *stage) {
			lease := s.acquire("a")
			s.set(func() { s.refuse = errors.New("API is down") })
			s.serve(func(f sent) [][]byte { return honest(f, yiaddr("192.0.2.78")) })
			s.until(lease.Renew.Add(time.Minute))
			if crash {
				s.restart()
			}
			s.serve(silent)
			now, _ := s.k.Lease("a")
			s.until(now.Expires)
			s.heard()
			s.set(func() { s.refuse = nil })
			s.until(now.Expires.Add(10 * time.Minute))
			if diff := cmp.Diff([]string{"a: 192.0.2.78 lost", "a: 192.0.2.77 lost"}, s.heard()); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// TestKeeperReportsNoExpiredLease checks that a callback that is overdue doesn't give the caller a lease that has expired meanwhile.
func TestKeeperReportsNoExpiredLease(t *testing.T) {
	onStage(t, func(s *stage) {
		lease := s.acquire("a")
		s.set(func() { s.refuse = errors.New("API is down") })
		s.serve(func(f sent) [][]byte { return honest(f, yiaddr("192.0.2.78")) })
		s.until(lease.Renew.Add(time.Minute))
		now, _ := s.k.Lease("a")
		s.stop()
		s.until(now.Expires)
		s.heard()
		s.serve(silent)
		s.set(func() { s.refuse = nil })
		s.start()
		s.until(now.Expires.Add(10 * time.Minute))
		if diff := cmp.Diff([]string{"a: 192.0.2.78 lost", "a: 192.0.2.77 lost"}, s.heard()); diff != "" {
			t.Error(diff)
		}
	})
}

// TestKeeperSlowCaller: a callback that hangs delays neither the renewals of other leases nor the Release of its own.
func TestKeeperSlowCaller(t *testing.T) {
	onStage(t, func(s *stage) {
		s.stop()
		s.cfg.OnChange = func(ctx context.Context, key string, _, _ Lease) error {
			<-ctx.Done()
			return ctx.Err()
		}
		s.start()
		s.k.mu.Lock()
		for i := range s.k.queues {
			s.k.queues[i].free = 2
		}
		s.k.mu.Unlock()
		for _, key := range []string{"a", "b", "c", "d"} {
			s.acquire(key)
		}
		began := time.Now()
		s.until(began.Add(24 * time.Hour))
		for _, key := range []string{"a", "b", "c", "d"} {
			if _, ok := s.k.Lease(key); !ok {
				t.Errorf("lease %s is lost", key)
			}
			asked := time.Now()
			if err := s.k.Release(s.t.Context(), key); err != nil || time.Since(asked) > 0 {
				t.Errorf("released %s in %v, %v", key, time.Since(asked), err)
			}
		}
	})
}

// TestKeeperSilentServer: clients that look for a lease in vain don't delay the renewals of others.
func TestKeeperSilentServer(t *testing.T) {
	onStage(t, func(s *stage) {
		s.serve(func(f sent) [][]byte {
			if f.dhcp.MessageType() == dhcpv4.MessageTypeDiscover && f.dhcp.ClientHWAddr[4] == 1 {
				return nil
			}
			return honest(f, leaseTime(time.Minute))
		})
		lease := s.acquire("a")
		s.until(lease.Renew.Add(-time.Second))
		for i := range 100 {
			c := client()
			c.Config.HardwareAddr = []byte{2, 0, 0, 0, 1, byte(i)}
			if err := s.k.Seek(s.t.Context(), fmt.Sprint(i), c); err != nil {
				t.Fatal(err)
			}
		}
		s.until(lease.Renew.Add(2 * time.Second))
		if now, _ := s.k.Lease("a"); !now.Acquired.After(lease.Acquired) {
			t.Errorf("not renewed in time: %+v", now)
		}
	})
}

// TestKeeperHangingCaller: releases that wait for the caller's Successors don't delay renewals.
func TestKeeperHangingCaller(t *testing.T) {
	onStage(t, func(s *stage) {
		s.serve(func(f sent) [][]byte {
			return honest(f, leaseTime(time.Minute), func(m *dhcpv4.DHCPv4) { m.ClientHWAddr = f.dhcp.ClientHWAddr })
		})
		s.stop()
		s.cfg.Successors = func(ctx context.Context, _ string, _ Lease) (Successors, error) {
			<-ctx.Done()
			return Successors{}, ctx.Err()
		}
		s.start()
		for i := range 100 {
			c := client()
			c.Config.HardwareAddr = []byte{2, 0, 0, 0, 1, byte(i)}
			if _, err := s.k.Acquire(s.t.Context(), fmt.Sprint(i), c); err != nil {
				t.Fatal(err)
			}
		}
		lease := s.acquire("a")
		s.until(lease.Renew.Add(-5 * time.Second))
		gone, cancel := context.WithTimeout(s.t.Context(), time.Second)
		defer cancel()
		var releases sync.WaitGroup
		for i := range 100 {
			releases.Go(func() { _ = s.k.Release(gone, fmt.Sprint(i)) })
		}
		releases.Wait()
		s.until(lease.Renew.Add(2 * time.Second))
		if now, _ := s.k.Lease("a"); !now.Acquired.After(lease.Acquired) {
			t.Errorf("not renewed in time: %+v", now)
		}
	})
}

// TestKeeperMany: if many leases are due at the same moment, the Keeper renews all of them, 16 at a time at most.
func TestKeeperMany(t *testing.T) {
	onStage(t, func(s *stage) {
		s.serve(func(f sent) [][]byte {
			return honest(f, func(m *dhcpv4.DHCPv4) { m.ClientHWAddr = f.dhcp.ClientHWAddr })
		})
		const n = 60
		for i := range n {
			c := client()
			c.Config.HardwareAddr = []byte{2, 0, 0, 0, 1, byte(i)}
			if _, err := s.k.Acquire(s.t.Context(), fmt.Sprint(i), c); err != nil {
				t.Fatal(err)
			}
		}
		s.took()
		s.stop()
		lease, _ := s.k.Lease("0")
		s.until(lease.Rebind.Add(time.Minute))
		s.most = 0
		s.start()
		s.until(time.Now().Add(time.Minute))
		got := s.took()
		if len(got) != n || slices.ContainsFunc(got, func(k string) bool { return k != "rebind" }) {
			t.Errorf("sent %d: %v", len(got), got)
		}
		if s.most > 16 || s.ports != 0 {
			t.Errorf("%d ports open at once, %d left", s.most, s.ports)
		}
	})
}

// TestKeeperSleeps: a lease with nothing to do costs at most 8 KiB of memory, and no goroutine or socket.
func TestKeeperSleeps(t *testing.T) {
	const few, many, most = 100, 500, 8 << 10
	onStage(t, func(s *stage) {
		s.serve(func(f sent) [][]byte {
			return honest(f, func(m *dhcpv4.DHCPv4) { m.ClientHWAddr = f.dhcp.ClientHWAddr })
		})
		var bytes [2]uint64
		var goroutines [2]int
		held := 0
		for i, n := range []int{few, many} {
			for ; held < n; held++ {
				c := client()
				c.Config.HardwareAddr = []byte{2, 0, 0, 0, byte(held >> 8), byte(held)}
				if _, err := s.k.Acquire(s.t.Context(), fmt.Sprint(held), c); err != nil {
					t.Fatal(err)
				}
			}
			s.took()
			s.settle()
			var m runtime.MemStats
			runtime.GC()
			runtime.GC()
			runtime.ReadMemStats(&m)
			bytes[i], goroutines[i] = m.HeapAlloc+m.StackInuse, runtime.NumGoroutine()
		}
		perLease := (int64(bytes[1]) - int64(bytes[0])) / (many - few)
		t.Logf("%d bytes a lease", perLease)
		if perLease > most || goroutines[0] != goroutines[1] || s.ports != 0 {
			t.Errorf("%d bytes a lease, %d goroutines for %d leases, %d for %d, %d ports open", perLease, goroutines[0], few, goroutines[1], many, s.ports)
		}
	})
}

// TestKeeperProbes: with Probe, the client declines an address that another station uses, and gets another one.
func TestKeeperProbes(t *testing.T) {
	for name, used := range map[string]bool{"free": false, "in use": true} {
		t.Run(name, func(t *testing.T) {
			onStage(t, func(s *stage) {
				s.serve(func(f sent) [][]byte {
					if f.n > 3 { // after the DECLINE
						return honest(f, yiaddr("192.0.2.78"))
					}
					return honest(f)
				})
				c := client()
				c.Config.Probe = true
				if used {
					s.owned = []netip.Addr{leasedIP}
				}
				lease, err := s.k.Acquire(s.t.Context(), "a", c)
				if err != nil {
					t.Fatal(err)
				}
				want, addr := []string{"discover", "select"}, leasedIP
				if used {
					want, addr = []string{"discover", "select", "decline", "discover", "select"}, netip.MustParseAddr("192.0.2.78")
				}
				if diff := cmp.Diff(want, s.took()); diff != "" {
					t.Errorf("sent (-want +got):\n%s", diff)
				}
				if lease.Addr.Addr() != addr {
					t.Errorf("lease %v", lease.Addr)
				}
			})
		})
	}
}

// TestKeeperCorrupt: the Keeper ignores records that it can't read, and keeps the other leases.
func TestKeeperCorrupt(t *testing.T) {
	onStage(t, func(s *stage) {
		lease := s.acquire("a")
		s.stop()
		s.took()
		for name, content := range map[string]string{"b.json": `{"state": `, "c.json": `{"state":"bound"}`, "d.json": `{"state":"bound","lease":{"addr":"x"}}`} {
			if err := os.WriteFile(filepath.Join(s.dir, name), []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		s.start()
		s.until(lease.Renew.Add(time.Minute))
		if diff := cmp.Diff([]string{"renew"}, s.took()); diff != "" {
			t.Error(diff)
		}
		if kept, _ := s.k.Keys(); !slices.Equal(kept, []string{"a"}) {
			t.Errorf("kept %v", kept)
		}
	})
}

// TestKeeperConfig: NewKeeper refuses an empty KeeperConfig.
func TestKeeperConfig(t *testing.T) {
	if _, err := NewKeeper(KeeperConfig{}); err == nil {
		t.Error("no error without a directory")
	}
}

func TestKeeperKnowsUnreportedChange(t *testing.T) {
	onStage(t, func(s *stage) {
		check := func(when string, want bool) {
			if got := s.k.HasUnreportedChange("a"); got != want {
				t.Errorf("%s: got %v, want %v", when, got, want)
			}
		}
		check("without a record", false)
		lease := s.acquire("a")
		check("with a lease", false)
		s.serve(silent)
		s.set(func() { s.refuse = errors.New("API is down") })
		time.Sleep(time.Until(lease.Expires))
		check("at the expiry", true)
		s.until(lease.Expires.Add(time.Minute))
		check("while OnLost fails", true)
		s.set(func() { s.refuse = nil })
		s.until(lease.Expires.Add(time.Hour))
		check("after OnLost", false)
	})
}
