// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"syscall"
	"text/template"
	"time"
)

// A Scope is what an administrator configures in a server of a DHCPService.
type Scope struct {
	// Without Pools, the server ignores clients that have no reservation.
	Pools []Pool
	// Reservations are all by MAC address.
	Reservations []Reservation
	// LeaseTime is at least two minutes with dnsmasq.
	LeaseTime, T1, T2 time.Duration
	// VendorClass, if it is set, divides the clients between the pools with and without ForClass.
	VendorClass string
	// ByMAC makes the server ignore client identifiers.
	ByMAC bool
	// Paired makes Kea or dhcpd share its leases with the other machine's server, as in a Pair.
	Paired bool
	// Balanced gives a Paired Kea the mode load-balancing, in which each server has its own clients and pools.
	Balanced bool
}

// A Pool is a range of addresses.
type Pool struct {
	First, Last netip.Addr
	ForClass    bool
	// Machine is the one whose clients get the pool in a Balanced scope.
	Machine int
}

// ServiceConfig describes a DHCPService.
type ServiceConfig struct {
	// Name distinguishes its files from those of other services.
	Name string
	// GatewayNetns is the path of a network namespace that has a Linux bridge with the name and address of the physical network's.
	GatewayNetns string
	// Kind is ServerKea, ServerDnsmasq or ServerDhcpd.
	Kind string
	// Relayed puts the machines behind a Relay. Otherwise they are .11 and .12 on the link.
	Relayed bool
}

// A DHCPService is two machines, 0 and 1, on which a test starts, changes and stops DHCP servers.
type DHCPService struct {
	lab     *Lab
	kind    string
	gateway gateway
	relay   *Relay // nil on the link
	addrs   [2]netip.Addr
	daemons [2]*daemon
}

// NewDHCPService makes the machines. No server runs on them yet.
func (l *Lab) NewDHCPService(ctx context.Context, config ServiceConfig) (s *DHCPService, err error) {
	if _, ok := servicePrograms[config.Kind]; !ok {
		return nil, fmt.Errorf("unknown DHCP server %q", config.Kind)
	}
	ctx, cancel := l.bounded(ctx)
	defer cancel()
	s = &DHCPService{lab: l, kind: config.Kind, gateway: gateway{prefix: config.Name + "-"}}
	s.gateway.command = func(ctx context.Context, program string, args ...string) *exec.Cmd {
		return nsenter(ctx, []string{"--net=" + config.GatewayNetns}, program, args)
	}
	if !config.Relayed {
		s.addrs = [2]netip.Addr{l.Phys.Host(11), l.Phys.Host(12)}
		return s, l.addServerMachines(ctx, s.gateway, l.Phys.Bridge, netip.PrefixFrom(l.Phys.Gateway, l.Phys.Subnet.Bits()), s.addrs)
	}
	if s.relay, err = l.startRelay(ctx, s.gateway); err != nil {
		return nil, err
	}
	s.addrs = s.relay.Servers
	return s, nil
}

func (s *DHCPService) netns(machine int) string { return s.gateway.prefix + serverName(machine) }
func (s *DHCPService) dir(machine int) string   { return filepath.Join(s.lab.Dir, s.netns(machine)) }

// Start starts a machine's server with the leases that it had before, and returns when it listens.
func (s *DHCPService) Start(ctx context.Context, machine int, scope Scope) error {
	p := servicePrograms[s.kind]
	values := struct {
		Scope
		Phys
		Relay      *Relay
		Servers    [2]netip.Addr
		Device     string
		Self, Peer int
		MCLT       time.Duration
	}{scope, s.lab.Phys, s.relay, s.addrs, serverDevice, machine, 1 - machine, scope.LeaseTime}
	var config bytes.Buffer
	if err := template.Must(template.New(p.name).Parse(p.config)).Execute(&config, values); err != nil {
		return err
	}
	dir := s.dir(machine)
	if err := os.WriteFile(filepath.Join(dir, p.name+".conf"), config.Bytes(), 0o644); err != nil {
		return err
	}
	earlier, _ := os.ReadFile(filepath.Join(dir, p.name+".log")) // There is none before the first start.
	d, err := s.lab.spawn(dir, p.name, s.lab.InNetns(context.Background(), s.netns(machine), "unshare", confined(dir, "server", p.command)...))
	if err != nil {
		return err
	}
	s.daemons[machine] = d
	ctx, cancel := s.lab.bounded(ctx)
	defer cancel()
	return await(ctx, d.name, func() bool {
		log, err := os.ReadFile(d.log)
		return err == nil && bytes.Contains(log[len(earlier):], []byte(p.ready))
	})
}

// Log returns what a machine's server has logged so far.
func (s *DHCPService) Log(machine int) string {
	log, err := os.ReadFile(s.daemons[machine].log)
	if err != nil {
		return err.Error()
	}
	return string(log)
}

// AwaitPair waits until both servers of a Paired scope are in their normal state, also after one has returned.
func (s *DHCPService) AwaitPair(ctx context.Context) error {
	ctx, cancel := s.lab.bounded(ctx)
	defer cancel()
	return awaitNormalState(ctx, s.kind, s.daemons[:]...)
}

// AwaitTakeover waits until a machine's Kea has found its partner down for the first time.
func (s *DHCPService) AwaitTakeover(ctx context.Context, machine int) error {
	ctx, cancel := s.lab.bounded(ctx)
	defer cancel()
	return s.daemons[machine].awaitLogged(ctx, "to PARTNER-DOWN state")
}

// Addr returns a machine's address, which is its server's identifier.
func (s *DHCPService) Addr(machine int) netip.Addr { return s.addrs[machine] }

// Stop ends a machine's server.
func (s *DHCPService) Stop(machine int) error {
	if s.kind == ServerDnsmasq { // It rewrites its lease file in place, so SIGKILL could lose leases.
		return s.daemons[machine].endConfined(syscall.SIGTERM)
	}
	return s.daemons[machine].endConfined(syscall.SIGKILL)
}

// LoseLeases deletes the lease file of a stopped server.
func (s *DHCPService) LoseLeases(machine int) error {
	return os.Remove(filepath.Join(s.dir(machine), "leases"))
}

// LeaseRecords returns the lines about an address in the lease file of dnsmasq or Kea.
func (s *DHCPService) LeaseRecords(machine int, addr netip.Addr) ([]string, error) {
	file, err := os.ReadFile(filepath.Join(s.dir(machine), "leases"))
	return regexp.MustCompile(`(?m)^.*\b`+regexp.QuoteMeta(addr.String())+`\b.*$`).FindAllString(string(file), -1), err
}

// DeleteLease removes a client from the lease file of a stopped server.
func (s *DHCPService) DeleteLease(machine int, mac net.HardwareAddr) error {
	path := filepath.Join(s.dir(machine), "leases")
	file, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	// A record of dhcpd is a block, and one of the other servers is a line.
	records := regexp.MustCompile(`(?m)^lease (?s:.*?)^\}\n|^.*\n`)
	file = records.ReplaceAllFunc(file, func(record []byte) []byte {
		if bytes.Contains(record, []byte(mac.String())) {
			return nil
		}
		return record
	})
	return os.WriteFile(path, file, 0o644)
}
