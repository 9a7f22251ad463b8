// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// A commander returns a command that runs in a server's network namespace.
type commander func(ctx context.Context, name string, args ...string) *exec.Cmd

// A DHCPServer is a dnsmasq. That of the physical network listens at the gateway's address.
type DHCPServer struct {
	lab       *Lab
	dir       string
	args      []string
	leaseFile string
	pidFile   string
	logFile   string
	command   commander

	mu     sync.Mutex
	daemon *daemon // nil while it is stopped
}

// A DHCPLease is a line of the server's lease file.
type DHCPLease struct {
	Expiry   time.Time // zero for a lease that does not expire
	MAC      net.HardwareAddr
	Addr     netip.Addr
	Hostname string // "" if the client gave none
	ClientID []byte // option 61, nil if the client gave none; the DUID of a DHCPv6 client
}

func (l *Lab) newDHCPServer(o Options) error {
	dir := l.physDir()
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	pool := fmt.Sprintf("--dhcp-range=%v,%v,%v,%d", o.RangeFirst, o.RangeLast,
		net.IP(net.CIDRMask(l.Phys.Subnet.Bits(), 32)), int(o.LeaseTime.Seconds()))
	l.DHCP = l.newDnsmasq(dir, l.Phys.Bridge, append([]string{pool}, o.DNSMasqArgs...))
	return nil
}

// StartDnsmasqIn starts a further dnsmasq on a device in a network namespace of AddNetns, such as a pod's or a guest's.
func (l *Lab) StartDnsmasqIn(ctx context.Context, netns, device string, args ...string) (*DHCPServer, error) {
	dir, err := os.MkdirTemp(l.Dir, "dnsmasq")
	if err != nil {
		return nil, err
	}
	s := l.newDnsmasq(dir, device, args)
	s.command = func(ctx context.Context, name string, args ...string) *exec.Cmd {
		return l.InNetns(ctx, netns, name, args...)
	}
	return s, s.Start(ctx)
}

// newDnsmasq prepares a server that listens on a device and has its files in dir.
func (l *Lab) newDnsmasq(dir, device string, args []string) *DHCPServer {
	s := &DHCPServer{
		command:   l.InPhys,
		lab:       l,
		dir:       dir,
		leaseFile: filepath.Join(dir, "leases"),
		pidFile:   filepath.Join(dir, "dnsmasq.pid"),
		logFile:   filepath.Join(dir, "dnsmasq.log"),
	}
	s.args = append([]string{
		"--keep-in-foreground", "--conf-file=/dev/null", "--user=root", "--port=0",
		"--interface=" + device, "--bind-dynamic",
		"--dhcp-authoritative",
		"--no-ping", // otherwise an offer takes three seconds
		"--log-dhcp", "--log-facility=" + s.logFile,
		"--dhcp-leasefile=" + s.leaseFile, "--pid-file=" + s.pidFile,
	}, args...)
	return s
}

// Start starts the server with the leases that it had when it was stopped, and returns when it
// listens. In a new lab the server already runs.
func (s *DHCPServer) Start(ctx context.Context) error {
	ctx, cancel := s.lab.bounded(ctx)
	defer cancel()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.daemon != nil {
		return errors.New("start dnsmasq: it is running")
	}
	d, err := s.lab.spawn(s.dir, "dnsmasq", s.command(context.Background(), "dnsmasq", s.args...))
	if err != nil {
		return err
	}
	s.daemon = d
	// dnsmasq writes its pid file after it has opened its sockets.
	return await(ctx, "dnsmasq", func() bool {
		pid, err := os.ReadFile(s.pidFile)
		return err == nil && string(bytes.TrimSpace(pid)) == strconv.Itoa(d.process.Pid)
	})
}

// Stop ends the server. Clients get no answer until Start.
func (s *DHCPServer) Stop() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.daemon == nil {
		return nil
	}
	s.daemon.signal(syscall.SIGTERM)
	if err := s.daemon.wait(); err != nil {
		return err
	}
	s.daemon = nil
	return nil
}

// Reload makes the server read the files of --dhcp-optsfile and --dhcp-hostsfile again. It
// keeps answering meanwhile.
func (s *DHCPServer) Reload() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.daemon == nil {
		return errors.New("reload dnsmasq: it is not running")
	}
	return s.daemon.process.Signal(syscall.SIGHUP)
}

// ForgetLeases deletes the leases of a server that is stopped.
func (s *DHCPServer) ForgetLeases() error { return os.Remove(s.leaseFile) }

// Log returns the server's log, with the options of each message.
func (s *DHCPServer) Log() string {
	return readLog(s.logFile)
}

// Leases returns the DHCPv4 leases in the server's lease file.
func (s *DHCPServer) Leases() ([]DHCPLease, error) {
	file, err := s.wholeLeases()
	if err != nil {
		return nil, err
	}
	return parseLeases(file)
}

// Leases6 returns the DHCPv6 leases. All clients must have a DUID that ends with their MAC address (DUID-LL).
func (s *DHCPServer) Leases6() ([]DHCPLease, error) {
	file, err := s.wholeLeases()
	if err != nil {
		return nil, err
	}
	return parseLeases6(file)
}

// wholeLeases returns the server's lease file.
func (s *DHCPServer) wholeLeases() (string, error) {
	// The server truncates the file and writes it again at each change, so a read can find only
	// a part. Two equal reads are taken for the whole file if the server was idle in between.
	before, err := s.readLeases()
	for err == nil {
		time.Sleep(time.Millisecond)
		busy := s.busy()
		var after string
		if after, err = s.readLeases(); after == before && !busy {
			break
		}
		before = after
	}
	return before, err
}

// busy reports whether the server runs, or waits for a processor or the disk.
func (s *DHCPServer) busy() bool {
	pid, _ := os.ReadFile(s.pidFile) // a stopped server has none, and isn't busy
	stat, _ := os.ReadFile(filepath.Join("/proc", string(bytes.TrimSpace(pid)), "stat"))
	return bytes.Contains(stat, []byte(") R ")) || bytes.Contains(stat, []byte(") D "))
}

func (s *DHCPServer) readLeases() (string, error) {
	data, err := os.ReadFile(s.leaseFile)
	if errors.Is(err, os.ErrNotExist) { // no lease yet
		err = nil
	}
	return string(data), err
}

// parseLeases reads the DHCPv4 leases of dnsmasq's lease file: expiry, MAC address, IP address, host
// name and client identifier, with "*" for an unknown one. DHCPv6 leases follow them, after the server's DUID.
func parseLeases(file string) ([]DHCPLease, error) {
	var leases []DHCPLease
	for line := range strings.Lines(file) {
		if strings.HasPrefix(line, "duid ") {
			break
		}
		l, err := parseLease(strings.Fields(line))
		if err != nil {
			return nil, fmt.Errorf("lease %q: %w", strings.TrimSpace(line), err)
		}
		leases = append(leases, l)
	}
	return leases, nil
}

// parseLeases6 reads the DHCPv6 leases of dnsmasq's lease file. They have the id of the client's identity
// association in the place of its MAC address.
func parseLeases6(file string) ([]DHCPLease, error) {
	_, file, _ = strings.Cut(file, "duid ") // the server's own
	_, file, _ = strings.Cut(file, "\n")
	var leases []DHCPLease
	for line := range strings.Lines(file) {
		fields := strings.Fields(line)
		if len(fields) == 5 {
			fields[1] = strings.TrimPrefix(fields[4], "00:03:00:01:")
		}
		l, err := parseLease(fields)
		if err != nil {
			return nil, fmt.Errorf("DHCPv6 lease %q: %w", strings.TrimSpace(line), err)
		}
		leases = append(leases, l)
	}
	return leases, nil
}

func parseLease(fields []string) (l DHCPLease, err error) {
	if len(fields) != 5 {
		return l, fmt.Errorf("%d fields, not 5", len(fields))
	}
	seconds, err := strconv.ParseInt(fields[0], 10, 64)
	if err != nil {
		return l, err
	}
	if seconds != 0 {
		l.Expiry = time.Unix(seconds, 0)
	}
	if l.MAC, err = net.ParseMAC(fields[1]); err != nil {
		return l, err
	}
	if l.Addr, err = netip.ParseAddr(fields[2]); err != nil {
		return l, err
	}
	if fields[3] != "*" {
		l.Hostname = fields[3]
	}
	if fields[4] != "*" {
		if l.ClientID, err = parseHexColons(fields[4]); err != nil {
			return l, err
		}
	}
	return l, nil
}

func parseHexColons(s string) ([]byte, error) {
	b, err := hex.DecodeString(strings.ReplaceAll(s, ":", ""))
	if err != nil {
		return nil, fmt.Errorf("client identifier: %w", err)
	}
	return b, nil
}
