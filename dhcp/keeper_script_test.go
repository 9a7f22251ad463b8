// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
)

// stage runs a Keeper in virtual time, with a scripted server. It is the
// Keeper's netnsOpener, and notes what the Keeper sends and reports.
type stage struct {
	t   *testing.T
	dir string
	cfg KeeperConfig
	k   *Keeper
	// stop ends Run.
	stop func()

	mu sync.Mutex
	// server answers DHCP messages; it is honest at first.
	server func(s sent) [][]byte
	// server6 answers frames of IPv6.
	server6 func(frame []byte) [][]byte
	// currentNetns is the id of the client's network namespace; empty if that is gone.
	currentNetns string
	// boot is the machine's boot id, and started is when the machine was started.
	// ahead is how far the wall clock is ahead of virtual time.
	boot    string
	started time.Time
	ahead   time.Duration
	// owned has the addresses that other stations on the network use.
	owned []netip.Addr
	// sent has the frames that the Keeper has sent, with their times.
	sent []timed
	// ports is how many ports are open now; most is the highest number so far.
	ports, most int
	// told lists the calls of the callbacks; refuse is the error that they return.
	told   []string
	refuse error
}

type timed struct {
	sent
	at time.Time
}

// onStage runs a test in virtual time, with a running Keeper.
func onStage(t *testing.T, test func(s *stage)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := &stage{t: t, dir: memoryDir(t), currentNetns: "boot/1", boot: "boot", started: time.Now(), server: func(s sent) [][]byte { return honest(s) }}
		s.cfg = KeeperConfig{
			OnChange: func(_ context.Context, key string, old, now Lease) error {
				return s.note(fmt.Sprintf("%s: %v to %v until %v", key, old.Addr.Addr(), now.Addr.Addr(), now.Expires.Format(time.RFC3339)))
			},
			OnLost: func(_ context.Context, key string, lease Lease) error {
				return s.note(fmt.Sprintf("%s: %v lost", key, lease.Addr.Addr()))
			},
			OnGone: func(_ context.Context, key string, lease Lease) {
				_ = s.note(fmt.Sprintf("%s: %v gone", key, lease.Addr.Addr()))
			},
		}
		s.start()
		test(s)
		s.stop()
	})
}

// start starts a new Keeper on the stage's directory, as a new process
// would, and waits until it has done what is due at the start.
func (s *stage) start() {
	s.t.Helper()
	cfg := s.cfg
	cfg.Dir, cfg.Log = s.dir, slog.New(slog.DiscardHandler)
	k, err := newKeeper(cfg, s)
	if err != nil {
		s.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(s.t.Context())
	done := make(chan error, 1)
	s.k = k
	go func() { done <- k.Run(panics.NewContext(ctx, panics.NewCatcher(cfg.Log))) }()
	s.stop = func() {
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) {
			s.t.Errorf("Run returned %v", err)
		}
	}
	s.settle()
}

func (s *stage) restart() { s.stop(); s.start() }

func (s *stage) note(what string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.told = append(s.told, what)
	return s.refuse
}

// set changes the stage while a Keeper may use it.
func (s *stage) set(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

// serve replaces the server.
func (s *stage) serve(server func(s sent) [][]byte) { s.set(func() { s.server = server }) }

// settle waits until everything that is due now is done.
func (s *stage) settle() { synctest.Wait() }

// until lets time pass until t, and waits until everything that is due then is done.
func (s *stage) until(t time.Time) {
	time.Sleep(time.Until(t))
	synctest.Wait()
}

func (s *stage) netnsID(netns string, _ *Link) (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case netns == "":
		return s.boot, nil
	case s.currentNetns == "":
		return "", fmt.Errorf("netns %q: %w", netns, errGone)
	}
	return s.currentNetns, nil
}

func (s *stage) clocks() (time.Duration, time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(s.started), time.Now().Add(s.ahead)
}

// stagePort is an open interface of the stage.
type stagePort struct {
	*wire
	s *stage
}

func (p stagePort) Close() error {
	p.s.mu.Lock()
	defer p.s.mu.Unlock()
	p.s.ports--
	return nil
}

func (s *stage) open(id storedClient, _ netip.Addr) (conn, error) {
	if netnsID, err := s.netnsID(id.Netns, nil); err != nil || netnsID != id.NetnsID {
		return nil, errors.Join(errGone, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ports++
	s.most = max(s.most, s.ports)
	return stagePort{newWire(s.t, s.exchange), s}, nil
}

// exchange notes a frame and returns the answers.
func (s *stage) exchange(f sent) [][]byte {
	s.mu.Lock()
	s.sent = append(s.sent, timed{f, time.Now()})
	server := s.server
	s.mu.Unlock()
	if f.frame[12] == 0x86 {
		return s.server6(f.frame)
	}
	if f.dhcp == nil {
		return arp(f, append(s.owned, serverIP, otherServerIP)...)
	}
	return server(f)
}

var otherServerIP = netip.MustParseAddr("192.0.2.2")

// kind returns the type of a client's message. For a REQUEST it returns the client's state (RFC 2131, table 4).
func (f timed) kind() string {
	m := f.dhcp
	if m == nil {
		return "arp"
	}
	broadcast := bytes.Equal(f.frame[30:34], []byte{255, 255, 255, 255})
	asked, named := m.Options.Has(dhcpv4.OptionRequestedIPAddress), m.Options.Has(dhcpv4.OptionServerIdentifier)
	ciaddr := !m.ClientIPAddr.IsUnspecified()
	fromOwn := bytes.Equal(f.frame[26:30], m.ClientIPAddr.To4())
	switch m.MessageType() {
	case dhcpv4.MessageTypeDiscover:
		if broadcast && !named && !ciaddr && fromOwn && m.IsBroadcast() {
			if asked {
				return "discover " + netip.AddrFrom4([4]byte(m.Options.Get(dhcpv4.OptionRequestedIPAddress))).String()
			}
			return "discover"
		}
	case dhcpv4.MessageTypeRequest:
		switch {
		case broadcast && !asked && !named && ciaddr && m.IsBroadcast() && bytes.Equal(f.frame[26:30], make([]byte, 4)):
			return "rebind from nowhere"
		case !fromOwn:
		case broadcast && asked && named && !ciaddr && m.IsBroadcast():
			return "select"
		case broadcast && asked && !named && !ciaddr && m.IsBroadcast():
			return "reboot"
		case broadcast && !asked && !named && ciaddr && !m.IsBroadcast():
			return "rebind"
		case !broadcast && !asked && !named && ciaddr && !m.IsBroadcast() && bytes.Equal(f.frame[:6], hopHW):
			return "renew"
		}
	case dhcpv4.MessageTypeRelease:
		if !broadcast && !asked && named && ciaddr && fromOwn {
			return "release"
		}
	case dhcpv4.MessageTypeDecline:
		if broadcast && asked && named && !ciaddr {
			return "decline"
		}
	}
	return fmt.Sprintf("wrong %v", m.MessageType())
}

// took returns the kinds of the DHCP messages that were sent since the last call.
func (s *stage) took() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var kinds []string
	for _, f := range s.sent {
		if f.dhcp != nil {
			kinds = append(kinds, f.kind())
		}
	}
	s.sent = nil
	return kinds
}

// heard returns what the Keeper has reported by callbacks since the last call.
func (s *stage) heard() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	told := s.told
	s.told = nil
	return told
}

func client() Client { return Client{Netns: "/run/netns/pod", IfName: "net1", Config: testConfig()} }

// acquire gets a lease for a key, and fails the test if it can't.
func (s *stage) acquire(key string) Lease {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), budget)
	defer cancel()
	lease, err := s.k.Acquire(ctx, key, client())
	if err != nil {
		s.t.Fatal(err)
	}
	return lease
}

// leaseTime sets the lease time in a server's answer.
func leaseTime(d time.Duration) edit {
	n := uint32(d / time.Second)
	return option(dhcpv4.OptionIPAddressLeaseTime, byte(n>>24), byte(n>>16), byte(n>>8), byte(n))
}

func silent(sent) [][]byte { return nil }

// nak answers each REQUEST with a NAK, and each DISCOVER with an OFFER.
func nak(s sent) [][]byte {
	if s.dhcp.MessageType() == dhcpv4.MessageTypeRequest {
		return [][]byte{serverFrame(answer(s.dhcp.TransactionID, dhcpv4.MessageTypeNak))}
	}
	return honest(s)
}

// replace refuses to prolong the lease of leasedIP, and offers another address instead.
func replace(s sent) [][]byte {
	if s.dhcp.ClientIPAddr.Equal(leasedIP.AsSlice()) {
		return nak(s)
	}
	return honest(s, yiaddr("192.0.2.78"))
}

// memoryDir is like t.TempDir, but prefers a file system in memory. A virtual day has thousands of syncs, which would take
// most of a test's time on a disk.
func memoryDir(t *testing.T) string {
	dir, err := os.MkdirTemp("/dev/shm", "keeper")
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() {
		os.RemoveAll(dir)
		os.RemoveAll(dir + ".away") // see breakDisk
	})
	return dir
}
