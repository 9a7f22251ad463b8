// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

// The DHCP clients of common guests.
const (
	Networkd = "systemd-networkd" // sends a DUID
	Dhcpcd   = "dhcpcd"           // sends a DUID, and asks for Rapid Commit
	Dhclient = "dhclient"         // sends no client identifier
	Udhcpc   = "udhcpc"           // sends 01 and the MAC address
	// BOOTP is dhcpcd as a BOOTP client.
	BOOTP = "bootp"
)

// clientCommands run the clients on eth0. They identify themselves as with Debian's settings, and send the host name.
var clientCommands = map[string]string{
	Networkd: `mkdir -p /run/systemd/network
printf '[Match]\nName=eth0\n[Network]\nDHCP=ipv4\nLinkLocalAddressing=no\nIPv6AcceptRA=no\n' >/run/systemd/network/eth0.network
exec /lib/systemd/systemd-networkd`,

	Dhcpcd: `mkdir -p dhcpcd
printf 'duid\nhostname\noption rapid_commit\nrequire dhcp_server_identifier\n' >conf
exec dhcpcd -4 --nobackground --nodelay --noipv4ll --script /bin/true --config /var/lib/conf eth0`,

	BOOTP: `mkdir -p dhcpcd
echo bootp >conf
exec dhcpcd -4 --nobackground --nodelay --noipv4ll --noarp --script /bin/true --config /var/lib/conf eth0`,

	Dhclient: `echo 'send host-name = gethostname();' >conf
printf '#!/bin/sh\ncase $reason in BOUND|REBOOT) ip addr add $new_ip_address/$new_subnet_mask dev eth0; esac\n' >script
chmod 755 script
touch leases
exec ld.so /usr/sbin/dhclient -d -cf /var/lib/conf -lf /var/lib/leases -sf /var/lib/script eth0`,

	Udhcpc: `printf '#!/bin/sh\ncase $1 in bound) ip addr add $ip/$mask dev eth0; esac\n' >script
chmod 755 script
exec busybox udhcpc -f -t 0 -i eth0 -s /var/lib/script -x hostname:$(hostname)`,
}

// A DHCPClient is a machine's DHCP client with the machine's disk: it keeps its DUID and its leases
// from one start to the next, wherever it runs.
type DHCPClient struct {
	Kind, HostName string

	lab    *Lab
	dir    string
	netns  string
	daemon *daemon
}

// NewDHCPClient returns a client that has never run.
func (l *Lab) NewDHCPClient(kind, hostName string) (*DHCPClient, error) {
	if _, ok := clientCommands[kind]; !ok {
		return nil, fmt.Errorf("unknown DHCP client %q", kind)
	}
	dir, err := os.MkdirTemp(l.Dir, kind)
	if err != nil {
		return nil, err
	}
	return &DHCPClient{Kind: kind, HostName: hostName, lab: l, dir: dir}, os.Chmod(dir, 0o755)
}

// Start runs the client on eth0 in a network namespace of AddNetns, such as a Guest's.
func (c *DHCPClient) Start(netns string) (err error) {
	c.netns = netns
	args := confined(c.dir, c.HostName, "ip link set eth0 up\n"+clientCommands[c.Kind])
	c.daemon, err = c.lab.spawn(c.dir, "client", c.lab.InNetns(context.Background(), netns, "unshare", args...))
	return err
}

// Stop switches the machine off without a RELEASE, and removes its interface.
func (c *DHCPClient) Stop(ctx context.Context) error {
	c.daemon.signal(syscall.SIGKILL)
	return errors.Join(c.daemon.wait(), run(c.lab.InNetns(ctx, c.netns, "ip", "link", "del", guestDevice)))
}

// Quit stops the client as a service manager does. systemd-networkd then sends a RELEASE.
func (c *DHCPClient) Quit() error {
	// unshare doesn't pass the signal on to its child.
	children, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", c.daemon.process.Pid))
	if err != nil {
		return err
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(children)))
	if err != nil {
		return fmt.Errorf("find the process of %s: %w", c.Kind, err)
	}
	c.daemon.stopping.Store(true)
	if err := syscall.Kill(pid, syscall.SIGTERM); err != nil {
		return err
	}
	return c.daemon.wait()
}

// Await waits until the client has configured an address, and returns it.
func (c *DHCPClient) Await(ctx context.Context) (netip.Prefix, error) {
	ctx, cancel := c.lab.bounded(ctx)
	defer cancel()
	out, err := output(c.lab.InNetns(ctx, c.netns, "sh", "-c", "until ip -4 -br addr show dev eth0 | grep /; do sleep 0.2; done"))
	if err != nil {
		return netip.Prefix{}, fmt.Errorf("%s has no address: %w; its log ends:\n%s", c.Kind, err, tail(filepath.Join(c.dir, "client.log"), 20))
	}
	return netip.ParsePrefix(strings.Fields(out)[2])
}
