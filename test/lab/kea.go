// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"
)

// Kea is another DHCP server for the physical network. Unlike dnsmasq it can grant leases of a few seconds.
type Kea struct {
	lab     *Lab
	machine commander
	device  string
	program string
	dir     string
	daemon  *daemon
}

// StartKea stops the lab's dnsmasq and starts Kea. Kea's address range begins where dnsmasq's
// default range ends. lease is the duration of its leases.
func (l *Lab) StartKea(ctx context.Context, lease time.Duration) (*Kea, error) {
	if err := l.DHCP.Stop(); err != nil {
		return nil, err
	}
	return l.startKea(ctx, 4, map[string]any{
		"valid-lifetime": int(lease.Seconds()),
		"subnet4":        l.keaSubnets(200, 250),
	})
}

// StartKeaIn starts Kea in the network namespace at a path, which has a bridge with the name and address of the physical
// network's. It leases the hosts from 100 on for an hour, or for as short a time as a client asks for, and matches
// clients by MAC address. name distinguishes its files from those of other servers.
func (l *Lab) StartKeaIn(ctx context.Context, netnsPath, name string) (*Kea, error) {
	k := &Kea{lab: l, device: l.Phys.Bridge, dir: filepath.Join(l.physDir(), name)}
	k.machine = func(ctx context.Context, program string, args ...string) *exec.Cmd {
		return nsenter(ctx, []string{"--net=" + netnsPath}, program, args)
	}
	return k, k.configure(ctx, 4, map[string]any{
		"min-valid-lifetime": 1, "valid-lifetime": 3600, "max-valid-lifetime": 3600,
		"match-client-id": false, "subnet4": l.keaSubnets(100, 254),
	})
}

// keaSubnets returns the physical network with a pool, for Kea's configuration.
func (l *Lab) keaSubnets(first, last byte) []any {
	return []any{map[string]any{
		"id": 1, "subnet": l.Phys.Subnet.String(),
		"pools":        []any{map[string]any{"pool": fmt.Sprintf("%v - %v", l.Phys.Host(first), l.Phys.Host(last))}},
		"option-data":  []any{map[string]any{"name": "routers", "data": l.Phys.Gateway.String()}},
		"reservations": []any{}, // Reserve replaces this list.
	}}
}

// StartKea6 starts Kea's DHCPv6 server beside dnsmasq, with addresses of a prefix. lease is the duration of its
// leases. Unlike dnsmasq, it grants a lease only after the client has requested the address that it was offered.
func (l *Lab) StartKea6(ctx context.Context, prefix netip.Prefix, lease time.Duration) (*Kea, error) {
	seconds := int(lease.Seconds())
	return l.startKea(ctx, 6, map[string]any{
		"valid-lifetime": seconds, "preferred-lifetime": seconds, "renew-timer": seconds / 3, "rebind-timer": seconds * 2 / 3,
		"subnet6": []any{map[string]any{
			"id": 1, "subnet": prefix.String(), "interface": l.Phys.Bridge,
			"pools": []any{map[string]any{"pool": fmt.Sprintf("%sa00 - %saff", prefix.Addr(), prefix.Addr())}},
		}},
	})
}

// startKea starts Kea's server for IP version 4 or 6. config is its part of the configuration.
func (l *Lab) startKea(ctx context.Context, version int, config map[string]any) (*Kea, error) {
	k := &Kea{lab: l, machine: l.InPhys, device: l.Phys.Bridge}
	return k, k.configure(ctx, version, config)
}

// configure writes the server's configuration, and starts it for the first time.
func (k *Kea) configure(ctx context.Context, version int, config map[string]any) error {
	k.program = fmt.Sprintf("kea-dhcp%d", version)
	k.dir = cmp.Or(k.dir, filepath.Join(k.lab.physDir(), k.program))
	if err := os.Mkdir(k.dir, 0o755); err != nil {
		return err
	}
	interfaces := map[string]any{
		"interfaces": []string{k.device},
		// In a lab that has just started the bridge may not have a carrier yet.
		"service-sockets-max-retries": 200, "service-sockets-retry-wait-time": 20,
	}
	if version == 4 {
		interfaces["dhcp-socket-type"] = "raw"
	} else {
		config["data-directory"] = k.dir // for its DUID
	}
	config["interfaces-config"] = interfaces
	config["lease-database"] = map[string]any{"type": "memfile", "name": k.leaseFile(), "lfc-interval": 0}
	config["loggers"] = []any{map[string]any{"name": k.program, "severity": "INFO", "output_options": []any{map[string]any{"output": k.logFile()}}}}
	data, err := json.Marshal(map[string]any{fmt.Sprintf("Dhcp%d", version): config})
	if err != nil {
		return err
	}
	if err := os.WriteFile(k.configFile(), data, 0o644); err != nil {
		return err
	}
	return k.Start(ctx)
}

// SetLeaseTime restarts the DHCPv4 server with another duration of leases.
func (k *Kea) SetLeaseTime(ctx context.Context, lease time.Duration) error {
	return k.restartWith(ctx, `"valid-lifetime":\d+`, fmt.Sprintf(`"valid-lifetime":%.0f`, lease.Seconds()))
}

// Reserve restarts the DHCPv4 server with an address for a MAC address, in place of an earlier reservation.
func (k *Kea) Reserve(ctx context.Context, mac net.HardwareAddr, addr netip.Addr) error {
	return k.restartWith(ctx, `"reservations":\[.*?\]`, fmt.Sprintf(`"reservations":[{"hw-address":"%s","ip-address":"%s"}]`, mac, addr))
}

// LoseLeases restarts the server without its lease file.
func (k *Kea) LoseLeases(ctx context.Context) error {
	if err := k.Stop(); err != nil {
		return err
	}
	if err := os.Remove(k.leaseFile()); err != nil {
		return err
	}
	return k.Start(ctx)
}

// restartWith replaces what matches a regular expression in the configuration, and restarts the server.
func (k *Kea) restartWith(ctx context.Context, pattern, replacement string) error {
	data, err := os.ReadFile(k.configFile())
	if err != nil {
		return err
	}
	data = regexp.MustCompile(pattern).ReplaceAllLiteral(data, []byte(replacement))
	if err := os.WriteFile(k.configFile(), data, 0o644); err != nil {
		return err
	}
	if err := k.Stop(); err != nil {
		return err
	}
	return k.Start(ctx)
}

// Start starts Kea again after Stop, with the leases that it had then.
func (k *Kea) Start(ctx context.Context) (err error) {
	started := strings.ToUpper(strings.TrimPrefix(k.program, "kea-")) + "_STARTED"
	before := strings.Count(k.Log(), started)
	cmd := k.machine(context.WithoutCancel(ctx), "ld.so", "/usr/sbin/"+k.program, "-c", k.configFile())
	cmd.Env = append(os.Environ(), "KEA_PIDFILE_DIR="+k.dir, "KEA_LOCKFILE_DIR=none", "KEA_DHCP_DATA_DIR="+k.dir)
	if k.daemon, err = k.lab.spawn(k.dir, "console", cmd); err != nil {
		return err
	}
	ctx, cancel := k.lab.bounded(ctx)
	defer cancel()
	return await(ctx, "Kea", func() bool { return strings.Count(k.Log(), started) > before })
}

// Stop ends Kea.
func (k *Kea) Stop() error {
	k.daemon.signal(syscall.SIGTERM)
	return k.daemon.wait()
}

func (k *Kea) configFile() string { return filepath.Join(k.dir, "config.json") }
func (k *Kea) leaseFile() string  { return filepath.Join(k.dir, "leases.csv") }
func (k *Kea) logFile() string    { return filepath.Join(k.dir, "kea.log") }

// Log returns the server's log.
func (k *Kea) Log() string {
	return readLog(k.logFile())
}

// Holder returns the MAC address or DUID of the client that has leased an address; "" if it isn't
// leased. The last line about an address in Kea's lease file counts. After a release its lifetime is 0.
func (k *Kea) Holder(addr netip.Addr) (client string) {
	lifetime := 3
	if addr.Is6() {
		lifetime = 2
	}
	for _, f := range k.written(addr) {
		if client = f[1]; f[lifetime] == "0" {
			client = ""
		}
	}
	return client
}

// Granted returns how often a lease of an address was granted, renewed or ended.
func (k *Kea) Granted(addr netip.Addr) int { return len(k.written(addr)) }

// written returns the lines about an address in Kea's lease file.
func (k *Kea) written(addr netip.Addr) (lines [][]string) {
	data, err := os.ReadFile(k.leaseFile())
	if err != nil {
		return nil
	}
	for line := range strings.Lines(string(data)) {
		if f := strings.Split(line, ","); len(f) >= 4 && f[0] == addr.String() {
			lines = append(lines, f)
		}
	}
	return lines
}

// granted finds the transaction ID of a granted lease in Kea's log.
var granted = regexp.MustCompile(`DHCP4_LEASE_ALLOC .* tid=(0x[0-9a-f]+):`)

// Transactions returns the IDs of the DHCP transactions in which Kea has granted a lease, each
// once even if a frame was repeated. udhcpc renews a lease with the ID with which it got it.
func (k *Kea) Transactions() []string {
	var ids []string
	for _, match := range granted.FindAllStringSubmatch(k.Log(), -1) {
		if !slices.Contains(ids, match[1]) {
			ids = append(ids, match[1])
		}
	}
	return ids
}
