// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

const (
	// serverBridge is the gateway's device on the servers' subnet, and serverDevice that of each server.
	serverBridge = "servers"
	serverDevice = "eth0"
	// relayDevice is where dhcrelay listens for clients.
	relayDevice = "relay"
)

// relayDeviceScript adds the device $1, which gets the DHCP broadcasts of the bridge $0, and sends through it with its MAC address
// and the address $2. On the bridge itself, dhcrelay would overhear the unicasts that the gateway routes, and copy them to all servers.
const relayDeviceScript = `mac=$(ip -brief link show dev $0 | awk '{print $3}')
ip link add $1 address $mac arp off up type veth peer name $1-peer
ip link set $1-peer up
ip address add $2/32 dev $1
tc qdisc replace dev $0 clsact
tc filter add dev $0 ingress protocol ip u32 match ip dst 255.255.255.255 match ip dport 67 0xffff action mirred egress mirror dev $1-peer
tc qdisc add dev $1-peer clsact
tc filter add dev $1-peer ingress protocol ip u32 match u32 0 0 action mirred egress redirect dev $0`

// A Relay is ISC's dhcrelay on the physical network's gateway, which also routes to a subnet with two
// machines for DHCP servers. Like a router, it relays only broadcasts. Its name for Kill and Freeze is "phys/dhcrelay".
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
	return l.startRelay(ctx, gateway{command: l.InPhys})
}

// A gateway is a network namespace that has a bridge with the name and address of the physical network's.
type gateway struct {
	command commander
	// prefix begins the names of its relay and of its servers' machines.
	prefix string
}

func (l *Lab) startRelay(ctx context.Context, g gateway) (*Relay, error) {
	r := &Relay{
		Subnet:  netip.MustParsePrefix("10.1.193.0/24"),
		Servers: [2]netip.Addr{netip.MustParseAddr("10.1.193.11"), netip.MustParseAddr("10.1.193.12")},
		lab:     l,
	}
	if err := r.addSubnet(ctx, g); err != nil {
		return nil, fmt.Errorf("add the servers' subnet: %w", err)
	}
	if err := run(g.command(ctx, "sh", "-ec", relayDeviceScript, l.Phys.Bridge, relayDevice, l.Phys.Gateway.String())); err != nil {
		return nil, fmt.Errorf("add the relay's device: %w", err)
	}
	d, err := l.spawn(l.physDir(), g.prefix+"dhcrelay", g.command(context.Background(), "dhcrelay", "-4", "-d", "--no-pid",
		"-id", relayDevice, "-iu", serverBridge, r.Servers[0].String(), r.Servers[1].String()))
	if err != nil {
		return nil, err
	}
	return r, d.awaitLogged(ctx, "Socket/fallback")
}

// addSubnet makes the servers' machines, and has the gateway route to them.
func (r *Relay) addSubnet(ctx context.Context, g gateway) error {
	router := netip.PrefixFrom(r.Subnet.Addr().Next(), r.Subnet.Bits())
	const script = `ip link add $0 address 02:00:0a:01:c1:01 up type bridge
ip address add $1 dev $0
ethtool -K $0 tx $2
echo 1 >/proc/sys/net/ipv4/ip_forward`
	if err := run(g.command(ctx, "sh", "-ec", script, serverBridge, router.String(), r.lab.TxOffload())); err != nil {
		return err
	}
	return r.lab.addServerMachines(ctx, g, serverBridge, router, r.Servers)
}

// addServerMachines makes two machines on a bridge of the gateway, whose own address there is router.
func (l *Lab) addServerMachines(ctx context.Context, g gateway, bridge string, router netip.Prefix, addrs [2]netip.Addr) error {
	const script = `ip address add $1/$2 dev $0
ip link set $0 up
ip route add default via $3
ethtool -K $0 tx $4`
	for i, addr := range addrs {
		name := g.prefix + serverName(i)
		path, err := l.AddNetns(name)
		if err != nil {
			return err
		}
		err = errors.Join(
			os.Mkdir(filepath.Join(l.Dir, name), 0o755),
			run(g.command(ctx, "ip", "link", "add", serverName(i), "up", "master", bridge, "type", "veth", "peer", "name", serverDevice, "netns", path)),
			run(l.InNetns(ctx, name, "sh", "-ec", script, serverDevice, addr.String(), fmt.Sprint(router.Bits()), router.Addr().String(), l.TxOffload())),
		)
		if err != nil {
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
