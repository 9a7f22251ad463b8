// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/insomniacslk/dhcp/dhcpv4"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
)

var hopHW = net.HardwareAddr{0x02, 0, 0, 0, 0, 0x09}

// release gives a lease back. It sends its ARP requests from the hardware address asker.
func release(ctx context.Context, c conn, lease Lease, asker net.HardwareAddr) error {
	return releaseSender{senderMAC: asker, senderIP: lease.Addr.Addr()}.release(ctx, c, lease)
}

// arp answers an ARP request for any of the given addresses.
func arp(s sent, owned ...netip.Addr) [][]byte {
	if s.dhcp != nil {
		return nil
	}
	target := netip.AddrFrom4([4]byte(s.frame[38:42]))
	for _, a := range owned {
		if a == target {
			return [][]byte{ether.ARPFrame(ether.ARPOpReply, clientHW, hopHW, a, clientHW, netip.AddrFrom4([4]byte(s.frame[28:32])))}
		}
	}
	return nil
}

// kinds returns one letter for each frame sent: a for an ARP request, R for a RELEASE.
func (w *wire) kinds() string {
	var b strings.Builder
	for _, s := range w.sent {
		if s.dhcp == nil {
			b.WriteByte('a')
		} else {
			b.WriteByte('R')
		}
	}
	return b.String()
}

func TestReleaseMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWire(t, func(s sent) [][]byte { return arp(s, serverIP) })
		if err := release(t.Context(), w, granted(nil), clientHW); err != nil {
			t.Fatal(err)
		}
		if got := w.kinds(); got != "aRa" || time.Since(w.began) != 0 {
			t.Fatalf("sent %q in %v", got, time.Since(w.began))
		}
		ask := w.sent[0].frame
		if !bytes.Equal(ask, ether.ARPRequest(clientHW, leasedIP, serverIP)) || !bytes.Equal(w.sent[2].frame, ether.ARPRequest(clientHW, netip.IPv4Unspecified(), serverIP)) {
			t.Errorf("ARP request % x", ask)
		}
		f, m := w.sent[1].frame, w.sent[1].dhcp
		if !bytes.Equal(f[:12], append(bytes.Clone(hopHW), clientHW...)) || !bytes.Equal(f[26:34], append(leasedIP.AsSlice(), serverIP.AsSlice()...)) {
			t.Errorf("RELEASE not from the leased address to the server: % x", f[:34])
		}
		if m.OpCode != dhcpv4.OpcodeBootRequest || m.IsBroadcast() || !m.ClientIPAddr.Equal(leasedIP.AsSlice()) || !bytes.Equal(m.ClientHWAddr, clientHW) {
			t.Errorf("RELEASE %v", m)
		}
		want := dhcpv4.Options{53: {7}, 54: serverIP.AsSlice(), 61: append([]byte{1}, clientHW...)}
		if diff := cmp.Diff(want, m.Options); diff != "" {
			t.Errorf("options (-want +got):\n%s", diff)
		}
	})
}

// TestReleaseElsewhere: the RELEASE comes from the client's hardware address, the ARP requests from the sender's own.
func TestReleaseElsewhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		own := net.HardwareAddr{0x02, 0, 0, 0, 0, 0x0a}
		w := newWire(t, func(s sent) [][]byte { return arp(s, serverIP) })
		if err := release(t.Context(), w, granted(nil), own); err != nil {
			t.Fatal(err)
		}
		if got := w.kinds(); got != "aRa" {
			t.Fatalf("sent %q", got)
		}
		for i, from := range []net.HardwareAddr{own, clientHW, own} {
			if got := w.sent[i].frame[6:12]; !bytes.Equal(got, from) {
				t.Errorf("frame %d is from % x, want %v", i, got, from)
			}
		}
		if ask := w.sent[0].frame; !bytes.Equal(ask, ether.ARPRequest(own, leasedIP, serverIP)) {
			t.Errorf("ARP request % x", ask)
		}
	})
}

func TestNextHop(t *testing.T) {
	gateway, far := netip.MustParseAddr("192.0.2.254"), netip.MustParseAddr("203.0.113.67")
	for name, test := range map[string]struct {
		change func(*Lease)
		want   netip.Addr
	}{
		"on the subnet":             {func(l *Lease) { l.Gateway = gateway }, serverIP},
		"behind the gateway":        {func(l *Lease) { l.Server, l.Gateway = far, gateway }, gateway},
		"host route to the gateway": {func(l *Lease) { l.Addr, l.Gateway = netip.PrefixFrom(leasedIP, 32), gateway }, gateway},
		"no gateway":                {func(l *Lease) { l.Server = far }, far},
	} {
		t.Run(name, func(t *testing.T) {
			if got := granted(test.change).NextHop(); got != test.want {
				t.Errorf("got %v, want %v", got, test.want)
			}
		})
	}
}

func TestRelease(t *testing.T) {
	// answering returns a script that answers only the frames with these numbers.
	answering := func(frames ...int) func(s sent) [][]byte {
		return func(s sent) [][]byte {
			if slices.Contains(frames, s.n) {
				return arp(s, serverIP)
			}
			return nil
		}
	}
	for name, test := range map[string]struct {
		script func(s sent) [][]byte
		change func(*Lease)
		fail   error
		kinds  string
		want   string // part of the error
		within time.Duration
	}{
		"first ARP lost":    {script: answering(2, 4, 5, 6), kinds: "aaaRa", within: 250 * time.Millisecond},
		"probe lost":        {script: answering(0, 3), kinds: "aRaa", within: 150 * time.Millisecond},
		"hop falls silent":  {script: answering(0), kinds: "aRaaaaa", want: ErrUnconfirmed.Error(), within: 550 * time.Millisecond},
		"silent, with hint": {script: answering(), kinds: "aaaaR", want: ErrUnconfirmed.Error(), within: 450 * time.Millisecond},
		"silent, no hint":   {script: answering(), change: func(l *Lease) { l.ServerHW = nil }, kinds: "aaaa", want: "reach next hop 192.0.2.1: no answer", within: 450 * time.Millisecond},
		"interface down":    {script: answering(0), fail: unix.ENETDOWN, kinds: "a", want: "network is down"},
		"no address":        {change: func(l *Lease) { l.Addr = netip.Prefix{} }, want: "without address"},
		"no server":         {change: func(l *Lease) { l.Server = netip.Addr{} }, want: "without address"},
		"no hardware addr":  {change: func(l *Lease) { l.HardwareAddr = nil }, want: "without address"},
		"others' ARP, noise": {script: func(s sent) [][]byte {
			return append([][]byte{payloadFrame(nil), {1}, ether.ARPFrame(ether.ARPOpReply, clientHW, serverHW, leasedIP, clientHW, serverIP)}, arp(s, serverIP)...)
		}, kinds: "aRa"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWire(t, test.script)
				w.failure = func(int) error { return test.fail }
				err := release(t.Context(), w, granted(test.change), clientHW)
				if test.want == "" && err != nil || test.want != "" && (err == nil || !strings.Contains(err.Error(), test.want)) {
					t.Errorf("error %v, want %q", err, test.want)
				}
				if got := w.kinds(); got != test.kinds {
					t.Errorf("sent %q, want %q", got, test.kinds)
				}
				if d := time.Since(w.began); d > test.within {
					t.Errorf("took %v", d)
				}
				if i := strings.IndexByte(test.kinds, 'R'); i >= 0 {
					want := hopHW
					if name == "silent, with hint" {
						want = serverHW
					}
					if got := net.HardwareAddr(w.sent[i].frame[:6]); !bytes.Equal(got, want) {
						t.Errorf("RELEASE to %v, want %v", got, want)
					}
				}
			})
		})
	}
}

// TestReleaseSlow: each frame leaves the interface some time after it was sent. If
// release returns no error, the RELEASE has left, and the interface can be deleted.
func TestReleaseSlow(t *testing.T) {
	for wait, certain := range map[time.Duration]bool{
		50 * time.Millisecond: true, 99 * time.Millisecond: true, 150 * time.Millisecond: true, 240 * time.Millisecond: true, 600 * time.Millisecond: false,
	} {
		t.Run(wait.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWire(t, nil)
				w.script = func(s sent) [][]byte {
					w.later(wait, arp(s, serverIP)...)
					return nil
				}
				err := release(t.Context(), w, granted(nil), clientHW)
				if certain != (err == nil) {
					t.Errorf("error %v", err)
				}
				i := strings.IndexByte(w.kinds(), 'R')
				if left := i >= 0 && time.Since(w.began) >= w.sent[i].after+wait; err == nil && !left {
					t.Errorf("returned after %v; sent %q, the RELEASE after %v", time.Since(w.began), w.kinds(), w.sent[i].after)
				}
				time.Sleep(time.Second) // until the last answers have arrived
			})
		})
	}
}

// TestReleaseAsksLast has a next hop that never answers, and a successor that may come during the wait for it.
func TestReleaseAsksLast(t *testing.T) {
	for _, comes := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := newWire(t, func(sent) [][]byte { return nil })
			r := releaseSender{senderMAC: hopHW, senderIP: netip.IPv4Unspecified(), successors: func() (Successors, error) {
				return Successors{Client: comes && len(w.sent) == neigh.ResolveTries}, nil
			}}
			err := r.release(t.Context(), w, granted(nil))
			if strings.Contains(w.kinds(), "R") == comes || (err == nil) != comes {
				t.Errorf("successor %v: sent %q, error %v", comes, w.kinds(), err)
			}
		})
	}
}

func TestReleaseCancelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		w := newWire(t, func(sent) [][]byte { return nil })
		if err := release(ctx, w, granted(nil), clientHW); !errors.Is(err, context.DeadlineExceeded) || time.Since(w.began) != 50*time.Millisecond {
			t.Errorf("error %v after %v", err, time.Since(w.began))
		}
	})
}

func relayedClient() Client {
	c := client()
	c.Config.OVNRelay = true
	return c
}

// throughOVNRelay passes to a server what OVN relays (build_lswitch_dhcp_relay_flows in northd.c), and no unicast. Only
// broadcast replies pass the client's port security for sure.
func throughOVNRelay(server func(sent) [][]byte) func(sent) [][]byte {
	return func(f sent) [][]byte {
		if !bytes.Equal(f.frame[26:34], []byte{0, 0, 0, 0, 255, 255, 255, 255}) || !f.dhcp.IsBroadcast() {
			return nil
		}
		return server(f)
	}
}

// TestOVNRelayRebinds: renewals get lost, and the Keeper has restarted. The lease is kept all the same.
func TestOVNRelayRebinds(t *testing.T) {
	onStage(t, func(s *stage) {
		s.serve(throughOVNRelay(func(f sent) [][]byte { return honest(f) }))
		lease, err := s.k.Acquire(s.t.Context(), "a", relayedClient())
		if err != nil {
			t.Fatal(err)
		}
		s.restart()
		s.until(lease.Expires)
		if diff := cmp.Diff([]string{"discover", "select", "renew", "rebind from nowhere"}, slices.Compact(s.took())); diff != "" {
			t.Error(diff)
		}
		if now, ok := s.k.Lease("a"); !ok || !now.Acquired.After(lease.Acquired) {
			t.Errorf("the lease was not extended: %+v", now)
		}
	})
}

func TestOVNRelayRefusesResumed(t *testing.T) {
	onStage(t, func(s *stage) {
		s.serve(throughOVNRelay(replace))
		if err := s.k.Resume(s.t.Context(), "a", relayedClient(), Lease{Addr: netip.PrefixFrom(leasedIP, 24)}); err != nil {
			t.Fatal(err)
		}
		s.until(time.Now().Add(time.Minute))
		if diff := cmp.Diff([]string{"rebind from nowhere", "discover", "select"}, s.took()); diff != "" {
			t.Error(diff)
		}
	})
}

// TestOVNRelayRelease: the router always answers ARP, except for a pinned port's probes. Only the server's
// answer confirms a RELEASE.
func TestOVNRelayRelease(t *testing.T) {
	nodeHW := net.HardwareAddr{2, 0, 0, 0, 0, 0x0a}
	answers := func(to, with dhcpv4.MessageType) func(sent) [][]byte {
		return func(f sent) [][]byte {
			if f.dhcp.MessageType() != to {
				return nil
			}
			return [][]byte{serverFrame(answer(f.dhcp.TransactionID, with, func(m *dhcpv4.DHCPv4) { m.ClientHWAddr = f.dhcp.ClientHWAddr }))}
		}
	}
	for name, test := range map[string]struct {
		from   net.HardwareAddr
		server func(sent) [][]byte
		sent   []string
		err    error
	}{
		"client":                  {clientHW, answers(dhcpv4.MessageTypeInform, dhcpv4.MessageTypeAck), []string{"INFORM", "RELEASE"}, nil},
		"client in an outage":     {clientHW, silent, []string{"INFORM", "RELEASE"}, ErrUnconfirmed},
		"node, refused":           {nodeHW, answers(dhcpv4.MessageTypeRequest, dhcpv4.MessageTypeNak), []string{"RELEASE", "REQUEST"}, nil},
		"node, not authoritative": {nodeHW, answers(dhcpv4.MessageTypeDiscover, dhcpv4.MessageTypeOffer), []string{"DISCOVER", "RELEASE", "REQUEST"}, nil},
		"node in an outage":       {nodeHW, silent, []string{"DISCOVER", "RELEASE", "REQUEST"}, ErrUnconfirmed},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				isClient := bytes.Equal(test.from, clientHW)
				kinds := map[string]bool{}
				w := newWire(t, func(f sent) [][]byte {
					if !bytes.Equal(f.frame[6:12], test.from) {
						t.Errorf("port security drops a frame from % x", f.frame[6:12])
					}
					if f.dhcp != nil {
						kinds[f.dhcp.MessageType().String()] = true
						if isRelease := f.dhcp.MessageType() == dhcpv4.MessageTypeRelease; bytes.Equal(f.dhcp.ClientHWAddr, clientHW) != (isClient || isRelease) {
							t.Errorf("%v is in the name of %v", f.dhcp.MessageType(), f.dhcp.ClientHWAddr)
						}
						return test.server(f)
					}
					if isClient && !bytes.Equal(f.frame[28:32], leasedIP.AsSlice()) {
						return nil
					}
					return arp(f, serverIP)
				})
				var err error
				if isClient {
					err = newStoredClient(relayedClient(), "").release(t.Context(), w, granted(nil))
				} else {
					r, lease := proxyReleaseSender(test.from, granted(nil))
					err = r.release(t.Context(), w, lease)
				}
				if got := slices.Sorted(maps.Keys(kinds)); !errors.Is(err, test.err) || !slices.Equal(got, test.sent) {
					t.Errorf("sent %v, error %v", got, err)
				}
			})
		})
	}
}

// TestReleaseAfterLostProbes sends a RELEASE from a new port of the node, whose first frames get lost. The node's limit on
// retransmissions applies, and no EgressWatch helps.
func TestReleaseAfterLostProbes(t *testing.T) {
	nodeHW := net.HardwareAddr{2, 0, 0, 0, 0, 0x0a}
	for name, test := range map[string]struct {
		isOVNRouter bool // it answers no unicast probe
		lost        int
		fallsSilent bool // once the RELEASE has been sent
	}{
		"OVN, one lost":           {isOVNRouter: true, lost: 1},
		"OVN, two lost":           {isOVNRouter: true, lost: 2},
		"OVN, three lost":         {isOVNRouter: true, lost: 3},
		"OVN, silent afterwards":  {isOVNRouter: true, lost: 1, fallsSilent: true},
		"VLAN, two lost":          {lost: 2},
		"VLAN, three lost":        {lost: 3},
		"VLAN, silent afterwards": {lost: 3, fallsSilent: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				isReleased := false
				w := newWire(t, func(f sent) [][]byte {
					isUnicast := f.frame[0] != 0xff
					switch {
					case f.dhcp != nil && f.dhcp.MessageType() == dhcpv4.MessageTypeRelease:
						isReleased = true
						return nil
					case f.dhcp != nil:
						return [][]byte{serverFrame(answer(f.dhcp.TransactionID, dhcpv4.MessageTypeNak, func(m *dhcpv4.DHCPv4) { m.ClientHWAddr = nodeHW }))}
					case f.n < test.lost, test.isOVNRouter && isUnicast, test.fallsSilent && isReleased:
						return nil
					}
					return arp(f, serverIP)
				})
				r, lease := releaseSender{senderMAC: nodeHW, senderIP: netip.IPv4Unspecified()}, granted(nil)
				if test.isOVNRouter {
					r, lease = proxyReleaseSender(nodeHW, lease)
				}
				var want error
				if test.fallsSilent {
					want = ErrUnconfirmed
				}
				if err := r.release(budgeted(t, 0), w, lease); !errors.Is(err, want) || !isReleased {
					t.Errorf("sent %q, and got the error %v, want %v", w.kinds(), err, want)
				}
			})
		})
	}
}
