// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"text/template"
)

// The kinds of SiteServer. Kea and dhcpd register names in BIND.
const (
	ServerDnsmasq = "dnsmasq"
	ServerKea     = "Kea"
	ServerDhcpd   = "dhcpd"
)

// SiteConfig describes a SiteServer.
type SiteConfig struct {
	Kind         string
	Reservations []Reservation
	// NoPool makes the server ignore clients without a reservation. The pool is .100 to .200.
	NoPool bool
	// ByMAC makes the server ignore client identifiers.
	ByMAC bool
	// LeaseSeconds is the lease time, or 0 for an hour or more. dnsmasq grants at least two minutes.
	LeaseSeconds int
	// Cautious gives dnsmasq its defaults: it pings an address before it offers it, and ignores requests for unknown leases.
	Cautious bool
	// Authoritative makes Kea reject requests for unknown leases, which it ignores by default.
	Authoritative bool
}

// A Reservation is an address for a MAC address, or with ByClientID for the client identifier 01 and the MAC address.
type Reservation struct {
	MAC        net.HardwareAddr
	Addr       netip.Addr
	ByClientID bool
}

// A SiteServer is a DHCP server with dynamic DNS on the physical network, or one of Overlay.StartConfigured.
type SiteServer struct {
	lab     *Lab
	machine commander
	config  SiteConfig
	dir     string
	daemons []*daemon
}

// StartSiteServer stops the lab's dnsmasq, and starts a server that has no leases and no names yet.
func (l *Lab) StartSiteServer(ctx context.Context, config SiteConfig) (*SiteServer, error) {
	programs, ok := sitePrograms[config.Kind]
	if !ok {
		return nil, fmt.Errorf("unknown DHCP server %q", config.Kind)
	}
	if err := l.DHCP.Stop(); err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(l.physDir(), config.Kind)
	if err != nil {
		return nil, err
	}
	ctx, cancel := l.bounded(ctx)
	defer cancel()
	s := &SiteServer{lab: l, machine: l.InPhys, config: config, dir: dir}
	for _, p := range programs {
		if err := s.start(ctx, p); err != nil {
			return nil, fmt.Errorf("start %s: %w\n%s", p.name, err, s.Log())
		}
	}
	return s, nil
}

func (s *SiteServer) start(ctx context.Context, p siteProgram) error {
	values := struct {
		SiteConfig
		Phys
		Domain string
	}{s.config, s.lab.Phys, siteDomain}
	var config bytes.Buffer
	if err := template.Must(template.New(p.name).Parse(p.config)).Execute(&config, values); err != nil {
		return err
	}
	return s.run(ctx, p, config.Bytes())
}

// run starts a daemon with the text of its configuration, and waits until it serves.
func (s *SiteServer) run(ctx context.Context, p siteProgram, config []byte) error {
	if err := os.WriteFile(filepath.Join(s.dir, p.name+".conf"), config, 0o644); err != nil {
		return err
	}
	d, err := s.lab.spawn(s.dir, p.name, s.machine(context.Background(), "unshare", confined(s.dir, "server", p.command)...))
	if err != nil {
		return err
	}
	s.daemons = append(s.daemons, d)
	return await(ctx, p.name, func() bool {
		log, err := os.ReadFile(d.log)
		return err == nil && bytes.Contains(log, []byte(p.ready))
	})
}

// Reserve restarts the DHCP daemon of StartSiteServer with further reservations. The daemon keeps its leases, but not its log.
func (s *SiteServer) Reserve(ctx context.Context, reservations ...Reservation) error {
	ctx, cancel := s.lab.bounded(ctx)
	defer cancel()
	last := len(s.daemons) - 1
	dhcp := s.daemons[last]
	s.daemons = s.daemons[:last]
	dhcp.signal(syscall.SIGKILL)
	if err := dhcp.wait(); err != nil {
		return err
	}
	if err := s.awaitClosedSockets(ctx, "sport", "=", ":67"); err != nil {
		return err
	}
	if err := os.Remove(dhcp.log); err != nil { // It says that the old daemon was ready.
		return err
	}
	s.config.Reservations = slices.Concat(s.config.Reservations, reservations)
	return s.start(ctx, sitePrograms[s.config.Kind][last])
}

// Stop ends the server, and returns when another one can have its ports.
func (s *SiteServer) Stop(ctx context.Context) error {
	var errs []error
	for _, d := range s.daemons {
		d.signal(syscall.SIGKILL)
		errs = append(errs, d.wait())
	}
	ctx, cancel := s.lab.bounded(ctx)
	defer cancel()
	errs = append(errs, s.awaitClosedSockets(ctx))
	return errors.Join(errs...)
}

// awaitClosedSockets waits until no listening socket of the server's machine matches a filter of ss.
func (s *SiteServer) awaitClosedSockets(ctx context.Context, filter ...string) error {
	return await(ctx, "the server's sockets to close", func() bool {
		sockets, err := output(s.machine(ctx, "ss", append([]string{"-Hlntu"}, filter...)...))
		return err == nil && sockets == ""
	})
}

// Log returns the daemons' logs. They are complete, so that a test can count messages.
func (s *SiteServer) Log() string {
	var b strings.Builder
	for _, d := range s.daemons {
		fmt.Fprintf(&b, "== %s\n%s\n", d.name, readLog(d.log))
	}
	return b.String()
}

// leaseRecords match the records of each server's lease file. The last record of an address counts, and
// its group active is empty if the lease has ended.
var leaseRecords = map[string]*regexp.Regexp{
	ServerDnsmasq: regexp.MustCompile(`(?m)^(?P<active>\d+) (?P<mac>\S+) (?P<addr>\S+) `),
	ServerKea:     regexp.MustCompile(`(?m)^(?P<addr>[\d.]+),(?P<mac>[^,]*),[^,]*,(?P<active>[1-9])?`),
	ServerDhcpd:   regexp.MustCompile(`(?m)^lease (?P<addr>\S+) \{[^}]*?^  binding state (?P<active>active)?[^}]*?hardware ethernet (?P<mac>\S+);`),
}

// Leases returns the addresses that are leased to a MAC address, in order. dhcpd records none for a reservation.
func (s *SiteServer) Leases(mac net.HardwareAddr) ([]string, error) {
	file, err := os.ReadFile(filepath.Join(s.dir, "leases"))
	if err != nil {
		return nil, err
	}
	var addrs []string
	format := leaseRecords[s.config.Kind]
	for _, record := range format.FindAllStringSubmatch(string(file), -1) {
		addr := record[format.SubexpIndex("addr")]
		addrs = slices.DeleteFunc(addrs, func(a string) bool { return a == addr })
		if record[format.SubexpIndex("active")] != "" && record[format.SubexpIndex("mac")] == mac.String() {
			addrs = append(addrs, addr)
		}
	}
	slices.Sort(addrs)
	return addrs, nil
}

// Lookup returns the addresses that the site's DNS has for a host name. It is an error if there are none.
func (s *SiteServer) Lookup(ctx context.Context, hostName string) ([]string, error) {
	out, err := output(s.lab.InPhys(ctx, "busybox", "nslookup", "-type=a", hostName+"."+siteDomain+".", s.lab.Phys.Gateway.String()))
	var addrs []string
	for line := range strings.Lines(out) {
		if addr, ok := strings.CutPrefix(line, "Address: "); ok {
			addrs = append(addrs, strings.TrimSpace(addr))
		}
	}
	return addrs, err
}
