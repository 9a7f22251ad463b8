// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"bytes"
	"context"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// serverBridge is the gateway's device on the servers' subnet, and serverDevice that of each server.
const (
	serverBridge = "servers"
	serverDevice = "eth0"
)

// A Relay is ISC's dhcrelay on the physical network's gateway, which also routes to a subnet with two
// machines for DHCP servers. Its name for Kill and Freeze is "phys/dhcrelay".
type Relay struct {
	// Subnet is the servers' subnet, and Servers are the addresses of its machines, "server1" and "server2".
	Subnet  netip.Prefix
	Servers [2]netip.Addr

	lab *Lab
}

// StartRelay stops the lab's dnsmasq and starts a relay. No server runs behind it yet.
func (l *Lab) StartRelay(ctx context.Context) (*Relay, error) {
	ctx, cancel := l.bounded(ctx)
	defer cancel()
	if err := l.DHCP.Stop(); err != nil {
		return nil, err
	}
	r := &Relay{
		Subnet:  netip.MustParsePrefix("10.1.193.0/24"),
		Servers: [2]netip.Addr{netip.MustParseAddr("10.1.193.11"), netip.MustParseAddr("10.1.193.12")},
		lab:     l,
	}
	if err := r.addSubnet(ctx); err != nil {
		return nil, fmt.Errorf("add the servers' subnet: %w", err)
	}
	d, err := l.spawn(l.physDir(), "dhcrelay", l.InPhys(context.Background(), "dhcrelay", "-4", "-d", "--no-pid",
		"-id", l.Phys.Bridge, "-iu", serverBridge, r.Servers[0].String(), r.Servers[1].String()))
	if err != nil {
		return nil, err
	}
	return r, d.awaitLogged(ctx, "Socket/fallback")
}

// addSubnet makes the servers' machines, and has the gateway route to them.
func (r *Relay) addSubnet(ctx context.Context) error {
	l := r.lab
	router := r.Subnet.Addr().Next()
	commands := []*exec.Cmd{
		l.InPhys(ctx, "ip", "link", "add", serverBridge, "address", "02:00:0a:01:c1:01", "up", "type", "bridge"),
		l.InPhys(ctx, "ip", "addr", "add", netip.PrefixFrom(router, r.Subnet.Bits()).String(), "dev", serverBridge),
		l.InPhys(ctx, "ethtool", "-K", serverBridge, "tx", l.TxOffload()),
		l.InPhys(ctx, "sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_forward"),
	}
	for i, addr := range r.Servers {
		name := serverName(i)
		if _, err := l.AddNetns(name); err != nil {
			return err
		}
		if err := os.Mkdir(filepath.Join(l.Dir, name), 0o755); err != nil {
			return err
		}
		commands = append(commands,
			l.InPhys(ctx, "ip", "link", "add", name, "type", "veth", "peer", "name", serverDevice, "netns", l.netnsName(name)),
			l.InPhys(ctx, "ip", "link", "set", name, "master", serverBridge, "up"),
			l.InNetns(ctx, name, "ip", "addr", "add", netip.PrefixFrom(addr, r.Subnet.Bits()).String(), "dev", serverDevice),
			l.InNetns(ctx, name, "ip", "link", "set", serverDevice, "up"),
			l.InNetns(ctx, name, "ip", "route", "add", "default", "via", router.String()),
			l.InNetns(ctx, name, "ethtool", "-K", serverDevice, "tx", l.TxOffload()),
		)
	}
	for _, cmd := range commands {
		if _, err := output(cmd); err != nil {
			return err
		}
	}
	return nil
}

// serverName returns the name of the network namespace and the directory of a server's machine.
func serverName(i int) string { return fmt.Sprint("server", i+1) }

// StartDnsmasq starts a dnsmasq on the first machine, "server1/dnsmasq", with further arguments. It takes over
// the IPv4 range of Lab.DHCP, which can then be started again to serve IPv6 on the physical network.
func (r *Relay) StartDnsmasq(ctx context.Context, args ...string) (*DHCPServer, error) {
	local := r.lab.DHCP
	local.mu.Lock()
	defer local.mu.Unlock()
	i := slices.IndexFunc(local.args, func(arg string) bool { return strings.HasPrefix(arg, "--dhcp-range=") })
	if i < 0 {
		return nil, fmt.Errorf("start dnsmasq on %s: the range has already moved", serverName(0))
	}
	s := r.lab.newDnsmasq(filepath.Join(r.lab.Dir, serverName(0)), serverDevice, append([]string{local.args[i]}, args...))
	s.command = func(ctx context.Context, name string, args ...string) *exec.Cmd {
		return r.lab.InNetns(ctx, serverName(0), name, args...)
	}
	local.args = slices.Delete(local.args, i, i+1)
	return s, s.Start(ctx)
}

// awaitLogged waits until the daemon's log has a text.
func (d *daemon) awaitLogged(ctx context.Context, text string) error {
	return await(ctx, fmt.Sprintf("%s to log %q", d.name, text), func() bool {
		log, err := os.ReadFile(d.log)
		return err == nil && bytes.Contains(log, []byte(text))
	})
}
