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
	"strings"
	"syscall"
)

// The DHCP clients of common guests.
const (
	Networkd = "systemd-networkd" // sends a DUID
	Dhcpcd   = "dhcpcd"           // sends a DUID, and asks for Rapid Commit
	Dhclient = "dhclient"         // sends no client identifier
	Udhcpc   = "udhcpc"           // sends 01 and the MAC address
	// NetworkManager uses its internal client, which sends 01 and the MAC address.
	NetworkManager = "NetworkManager"
	// BOOTP is dhcpcd as a BOOTP client.
	BOOTP = "bootp"
)

// clientCommands run the clients on eth0. They identify themselves as with Debian's settings, and send the host name.
// The variable class has the vendor class, if any.
var clientCommands = map[string]string{
	Networkd: `mkdir -p /run/systemd/network
printf '[Match]\nName=eth0\n[Network]\nDHCP=ipv4\nLinkLocalAddressing=no\nIPv6AcceptRA=no\n' >/run/systemd/network/eth0.network
[ -z "$class" ] || printf '[DHCPv4]\nVendorClassIdentifier=%s\n' "$class" >>/run/systemd/network/eth0.network
exec /lib/systemd/systemd-networkd`,

	// test/packages.sh unpacks the program. It needs a message bus, and gets one that can start no services.
	NetworkManager: `mkdir -p NetworkManager connections /run/dbus
cat >bus.conf <<END
<busconfig><listen>unix:path=/run/dbus/system_bus_socket</listen>
<policy context="default"><allow own="*"/><allow send_destination="*"/><allow receive_sender="*"/></policy></busconfig>
END
dbus-daemon --config-file=bus.conf --fork
printf '[main]\nplugins=keyfile\ndhcp=internal\ndns=none\nauth-polkit=false\nhostname-mode=none\n[keyfile]\npath=/var/lib/connections\n' >conf
printf '[logging]\naudit=false\n' >>conf
cat >connections/eth0 <<END
[connection]
id=eth0
type=ethernet
interface-name=eth0
autoconnect-retries=0
[ipv4]
method=auto
dhcp-hostname=$(hostname)
${class:+dhcp-vendor-class-identifier=$class}
[ipv6]
method=disabled
END
chmod 600 connections/eth0
ip link set eth0 down # It leaves alone a device that has a link-local address.
exec /usr/local/lib/ovn-dhcp-ipam-lab/NetworkManager --debug --config=/var/lib/conf --config-dir=/run/none --system-config-dir=/run/none`,

	Dhcpcd: `mkdir -p dhcpcd
printf 'duid\nhostname\noption rapid_commit\nrequire dhcp_server_identifier\n' >conf
[ -z "$class" ] || echo "vendorclassid \"$class\"" >>conf
exec dhcpcd -4 --nobackground --nodelay --noipv4ll --script /bin/true --config /var/lib/conf eth0`,

	BOOTP: `mkdir -p dhcpcd
echo bootp >conf
exec dhcpcd -4 --nobackground --nodelay --noipv4ll --noarp --script /bin/true --config /var/lib/conf eth0`,

	// By default, dhclient pauses for five minutes if it has found no server.
	Dhclient: `echo 'send host-name = gethostname(); retry 10;' >conf
[ -z "$class" ] || echo "send vendor-class-identifier \"$class\";" >>conf
cat >script <<'END'
#!/bin/sh
case $reason in
BOUND|REBOOT)
	[ "${old_ip_address:-$new_ip_address}" = $new_ip_address ] || ip -4 addr flush dev eth0
	ip addr replace $new_ip_address/$new_subnet_mask dev eth0
	[ -z "$new_routers" ] || ip route replace default via $new_routers ;;
EXPIRE|FAIL) ip -4 addr flush dev eth0 ;;
TIMEOUT) exit 1 ;;
esac
END
chmod 755 script
touch leases
exec ld.so /usr/sbin/dhclient -d -cf /var/lib/conf -lf /var/lib/leases -sf /var/lib/script eth0`,

	Udhcpc: `cat >script <<'END'
#!/bin/sh
case $1 in
bound|renew)
	ip addr replace $ip/$mask dev eth0
	[ -z "$router" ] || ip route replace default via $router ;;
deconfig) ip -4 addr flush dev eth0 ;;
esac
END
chmod 755 script
exec busybox udhcpc -f -t 0 -i eth0 -s /var/lib/script -x hostname:$(hostname) ${class:+-V "$class"}`,
}

// A DHCPClient is a machine's DHCP client with the machine's disk: it keeps its DUID and its leases
// from one start to the next, wherever it runs.
type DHCPClient struct {
	Kind, HostName string
	// VendorClass replaces the client's own option 60 from the next Start on.
	VendorClass string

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
	cmd := c.lab.InNetns(context.Background(), netns, "unshare", args...)
	cmd.Env = append(os.Environ(), "class="+c.VendorClass)
	c.daemon, err = c.lab.spawn(c.dir, "client", cmd)
	return err
}

// Stop switches the machine off without a RELEASE, and removes its interface.
func (c *DHCPClient) Stop(ctx context.Context) error {
	c.daemon.signal(syscall.SIGKILL)
	return errors.Join(c.daemon.wait(), run(c.lab.InNetns(ctx, c.netns, "ip", "link", "del", guestDevice)))
}

// Quit stops the client as a service manager does. systemd-networkd then sends a RELEASE.
func (c *DHCPClient) Quit() error {
	return c.daemon.endConfined(syscall.SIGTERM)
}

// Signal sends a signal to the client.
func (c *DHCPClient) Signal(s syscall.Signal) error { return c.daemon.signalConfined(s) }

// Log returns the path of the client's output.
func (c *DHCPClient) Log() string { return filepath.Join(c.dir, "client.log") }

// Await waits until the client has configured an address, and returns it.
func (c *DHCPClient) Await(ctx context.Context) (netip.Prefix, error) {
	ctx, cancel := c.lab.bounded(ctx)
	defer cancel()
	out, err := output(c.lab.InNetns(ctx, c.netns, "sh", "-c", "until ip -4 -br addr show dev eth0 | grep /; do sleep 0.2; done"))
	if err != nil {
		return netip.Prefix{}, fmt.Errorf("%s has no address: %w; its log ends:\n%s", c.Kind, err, tail(c.Log(), 20))
	}
	return netip.ParsePrefix(strings.Fields(out)[2])
}
