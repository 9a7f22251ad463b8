// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package watcher

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/mdlayher/packet"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

func TestMain(m *testing.M) { lab.Main(m) }

// network is a bridge with a DHCP server and guests. Each guest is a network namespace
// whose eth0 is joined to the bridge by a veth pair. The watcher watches the host's ends.
type network struct {
	t       *testing.T
	dir     string
	watcher *Watcher
	// end stops Run, and waits until it has returned.
	end func()

	mu   sync.Mutex
	seen []Observation
}

func newNetwork(t *testing.T) *network {
	t.Helper()
	n := &network{t: t, dir: t.TempDir()}
	// The script is written only once: a file can't be written while it is being executed.
	if err := os.WriteFile(n.script(), []byte(clientScript), 0o700); err != nil {
		t.Fatal(err)
	}
	n.run("ip", "link", "add", "br0", "type", "bridge")
	t.Cleanup(func() { n.run("ip", "link", "del", "br0") })
	n.run("ip", "addr", "add", "192.0.2.2/24", "dev", "br0")
	n.run("ip", "link", "set", "br0", "up")
	n.watcher = New(Config{Report: n.report, Log: slog.New(slog.NewTextHandler(t.Output(), nil))})
	return n
}

// watch runs the watcher until n.end is called or the test ends.
func (n *network) watch() *network {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- n.watcher.Run(ctx) }()
	n.end = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			n.t.Error(err)
		}
	})
	n.t.Cleanup(n.end)
	return n
}

func (n *network) report(o Observation) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.seen = append(n.seen, o)
}

// all returns what was seen on a port.
func (n *network) all(key string) []Sighting {
	n.mu.Lock()
	defer n.mu.Unlock()
	var out []Sighting
	for _, o := range n.seen {
		if o.Key == key {
			out = append(out, o.Seen)
		}
	}
	return out
}

// of returns the sightings of one type on a port.
func of[T Sighting](n *network, key string) []T {
	var out []T
	for _, s := range n.all(key) {
		if s, ok := s.(T); ok {
			out = append(out, s)
		}
	}
	return out
}

// await waits until the condition holds.
func (n *network) await(what string, condition func() bool) {
	n.t.Helper()
	poll.Eventually(n.t, func() error {
		if condition() {
			return nil
		}
		n.mu.Lock()
		defer n.mu.Unlock()
		return fmt.Errorf("still waiting for %s; server's log:\n%s\nseen: %+v", what, n.serverLog(), n.seen[max(0, len(n.seen)-30):])
	})
}

func (n *network) run(name string, args ...string) {
	n.t.Helper()
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		n.t.Fatalf("%s %s: %v: %s", name, strings.Join(args, " "), err, out)
	}
}

// guest makes the i-th guest and watches its port. key names both the network namespace and the port.
func (n *network) guest(i int) (key string, mac net.HardwareAddr) {
	n.t.Helper()
	key, mac = fmt.Sprintf("guest%d", i), net.HardwareAddr{0x0a, 0x58, 0, 0, 1, byte(i)}
	n.run("ip", "netns", "add", key)
	n.t.Cleanup(func() {
		n.run("ip", "-n", key, "link", "del", "eth0") // otherwise the kernel removes it some time after the namespace
		n.run("ip", "netns", "del", key)
	})
	n.plug(i)
	return key, mac
}

// plug makes a guest's interface and watches it.
func (n *network) plug(i int) {
	n.t.Helper()
	key, mac := fmt.Sprintf("guest%d", i), net.HardwareAddr{0x0a, 0x58, 0, 0, 1, byte(i)}
	n.run("ip", "link", "add", near(key), "type", "veth", "peer", "name", "eth0", "address", mac.String(), "netns", key)
	if err := n.watcher.Watch(Port{Key: key, Interface: near(key), MAC: mac, IPv6: true}); err != nil {
		n.t.Fatal(err)
	}
	n.run("ip", "link", "set", near(key), "master", "br0", "up")
	n.run("ip", "-n", key, "link", "set", "eth0", "up")
	// The kernel starts a device's queue a moment after the device has a carrier.
	n.await("both ends up", func() bool { return isUp(near(key)) && isUp("eth0", "-n", key) })
}

func isUp(ifname string, options ...string) bool {
	out, err := exec.Command("ip", append(options, "link", "show", ifname)...).Output()
	return err == nil && strings.Contains(string(out), "state UP")
}

// near returns the name of the host's end of a guest's interface.
func near(key string) string { return "h-" + key }

func (n *network) serverLog() string {
	b, err := os.ReadFile(filepath.Join(n.dir, "log"))
	if err != nil && !os.IsNotExist(err) {
		n.t.Fatal(err)
	}
	return string(b)
}

// serve starts dnsmasq, and waits until it serves.
func (n *network) serve() {
	n.t.Helper()
	n.start("dnsmasq", "--keep-in-foreground", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--port=0", "--interface=br0", "--bind-interfaces",
		"--user=root", "--pid-file", "--no-ping", "--dhcp-authoritative", "--log-dhcp", "--dhcp-range=192.0.2.100,192.0.2.200,255.255.255.0,1h",
		"--dhcp-option=option:router,192.0.2.1", "--dhcp-leasefile="+filepath.Join(n.dir, "leases"), "--log-facility="+filepath.Join(n.dir, "log"))
	n.await("dnsmasq serves", func() bool { return strings.Contains(n.serverLog(), "sockets bound") })
}

// start starts a program that runs until the test ends.
func (n *network) start(name string, args ...string) *os.Process {
	n.t.Helper()
	cmd := exec.Command(name, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	return cmd.Process
}

// clientScript is the script that a guest's DHCP client calls. It puts the address on eth0.
const clientScript = `#!/bin/sh
case $1 in
bound|renew) ip addr replace $ip/$mask dev $interface ;;
deconfig) ip addr flush dev $interface ;;
esac
`

func (n *network) script() string { return filepath.Join(n.dir, "udhcpc") }

// client starts a guest's DHCP client.
func (n *network) client(key string, args ...string) *os.Process {
	n.t.Helper()
	return n.start("ip", slices.Concat([]string{"netns", "exec", key, "busybox", "udhcpc", "-f", "-i", "eth0", "-t", "20", "-T", "1", "-s", n.script()}, args)...)
}

// wire returns a packet socket on an interface in a guest's namespace, or in the bridge's if key is empty.
func (n *network) wire(key, ifname string) *packet.Conn {
	n.t.Helper()
	var c *packet.Conn
	open := func(ns.NetNS) error {
		device, err := net.InterfaceByName(ifname)
		if err != nil {
			return err
		}
		c, err = packet.Listen(device, packet.Raw, unix.ETH_P_ALL, nil)
		return err
	}
	var err error
	if key == "" {
		err = open(nil)
	} else {
		err = ns.WithNetNSPath("/run/netns/"+key, open)
	}
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { _ = c.Close() })
	return c
}

func send(t *testing.T, c *packet.Conn, frame []byte) {
	t.Helper()
	if _, err := c.WriteTo(frame, &packet.Addr{HardwareAddr: frame[:6]}); err != nil {
		t.Fatal(err)
	}
}
