// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
)

// guestDevice is the name of the NIC in the guest.
const guestDevice = "eth0"

// A Guest is a virtual machine on a bridge in its pod's network namespace, as with KubeVirt's
// bridge binding. It has its own MAC address and DHCP client, busybox's udhcpc. It is an emulated
// machine, or only another network namespace, which is faster and looks the same from the network.
type Guest struct {
	// Netns is the guest's network namespace, for InNetns; "" for an emulated machine.
	Netns string
	MAC   net.HardwareAddr
	// ClientArgs are further arguments of the DHCP client from the next Start on. An emulated
	// machine ignores them.
	ClientArgs []string

	lab     *Lab
	pod     string // path of its pod's network namespace
	ifname  string // of the pod's interface, at the ADD
	name    string
	command func() *exec.Cmd // makes the command that runs while the guest is on
	// incoming are QEMU's arguments for a machine that waits for another one to migrate to it.
	incoming []string
	process  *daemon // nil while it is off
}

// A GuestEvent is a call of the guest's DHCP client to its script.
type GuestEvent struct {
	// Kind is udhcpc's name of the event: deconfig, bound, renew, nak or leasefail.
	Kind string
	// Addr and Server are valid for bound and renew.
	Addr   netip.Prefix
	Server netip.Addr
}

// guestScript configures the interface as the DHCP client says, like a distribution's own
// script, and prints the event. It sets classless static routes in the order in which they come.
const guestScript = `#!/bin/sh
event=$1
case $event in
deconfig) ip -4 addr flush dev $interface ;;
bound|renew)
	ip addr replace $ip/$mask dev $interface
	set -- $staticroutes
	while [ $# -gt 1 ]; do
		[ $2 = 0.0.0.0 ] && via= || via="via $2"
		ip route replace $1 $via dev $interface
		shift 2
	done ;;
esac
echo "guest: $event ${ip:+$ip/$mask} $serverid"
`

// AddGuest makes a guest in a pod whose network interface is ifname. The guest is a network
// namespace. It is off until Start. A machine with several NICs has a Guest for each.
func (l *Lab) AddGuest(ctx context.Context, pod, ifname string, mac net.HardwareAddr, hostName string) (*Guest, error) {
	name := GuestNetns(pod, ifname)
	g := &Guest{Netns: name, MAC: mac, lab: l, pod: l.NetnsPath(pod), ifname: ifname, name: name}
	if _, err := l.AddNetns(g.Netns); err != nil {
		return nil, err
	}
	script := filepath.Join(l.Dir, g.name+".sh")
	if err := os.WriteFile(script, []byte(guestScript), 0o755); err != nil {
		return nil, err
	}
	g.command = func() *exec.Cmd {
		args := []string{"udhcpc", "-f", "-i", guestDevice, "-s", script, "-x", "hostname:" + hostName}
		return l.InNetns(context.Background(), g.Netns, "busybox", append(args, g.ClientArgs...)...)
	}
	return g, errors.Join(
		l.bridgeGuest(ctx, pod, ifname, "link", "add", kubevirt.LinksOf(ifname).Tap, "type", "veth", "peer", "name", guestDevice, "address", mac.String(), "mtu", fmt.Sprint(l.mtu()), "netns", l.netnsName(g.Netns)),
		run(l.InNetns(ctx, g.Netns, "ethtool", "-K", guestDevice, "tx", l.TxOffload())),
	)
}

// GuestNetns returns the name of the network namespace that AddGuest makes for a pod's interface.
func GuestNetns(pod, ifname string) string { return "guest-" + pod + "-" + ifname }

// bridgeGuest applies KubeVirt's bridge binding to a pod's interface. addTap are the arguments with which
// ip(8) adds the tap.
func (l *Lab) bridgeGuest(ctx context.Context, pod, ifname string, addTap ...string) error {
	if err := kubevirt.Bridge(l.NetnsPath(pod), ifname); err != nil {
		return err
	}
	links := kubevirt.LinksOf(ifname)
	return l.configureLinks(ctx, pod, addTap, []string{"link", "set", links.Tap, "master", links.Bridge, "up"})
}

// Unplug takes the NIC from the guest, as KubeVirt does for state: absent.
func (g *Guest) Unplug(ctx context.Context) error {
	return errors.Join(g.Stop(ctx), kubevirt.Unbridge(g.pod, g.ifname))
}

// LinkUp sets eth0 in the guest's Netns up without starting udhcpc, for a test that runs another client there.
func (g *Guest) LinkUp(ctx context.Context) error {
	return run(g.lab.InNetns(ctx, g.Netns, "ip", "link", "set", guestDevice, "up"))
}

// configureLinks runs ip(8) in a pod, once for each list of arguments.
func (l *Lab) configureLinks(ctx context.Context, pod string, commands ...[]string) error {
	for _, args := range commands {
		if err := run(l.InNetns(ctx, pod, "ip", args...)); err != nil {
			return fmt.Errorf("make a guest in pod %s: %w", pod, err)
		}
	}
	return nil
}

func run(cmd *exec.Cmd) error {
	_, err := output(cmd)
	return err
}

// Start switches the guest on. Its interface comes up, and its DHCP client asks for an address.
// Await waits for that.
func (g *Guest) Start(ctx context.Context) (err error) {
	if g.process != nil {
		return errors.New("start guest: it is running")
	}
	if g.Netns != "" {
		if err := g.LinkUp(ctx); err != nil {
			return err
		}
	}
	g.process, err = g.lab.spawn(g.lab.Dir, g.name, g.command())
	return err
}

// Stop switches the guest off at once, without a RELEASE.
func (g *Guest) Stop(ctx context.Context) error {
	if g.process == nil {
		return nil
	}
	g.process.signal(syscall.SIGKILL)
	if err := g.process.wait(); err != nil {
		return err
	}
	g.process = nil
	if g.Netns == "" {
		return nil
	}
	return errors.Join(
		run(g.lab.InNetns(ctx, g.Netns, "ip", "addr", "flush", "dev", guestDevice)),
		run(g.lab.InNetns(ctx, g.Netns, "ip", "link", "set", guestDevice, "down")),
	)
}

// Renew makes the DHCP client renew its lease now. The guest must be a network namespace.
func (g *Guest) Renew() error { return g.Signal(syscall.SIGUSR1) }

// Signal sends a signal to the guest's DHCP client, or to its emulator.
func (g *Guest) Signal(sig syscall.Signal) error { return g.process.process.Signal(sig) }

// Log returns the path of the DHCP client's output, or of the machine's console.
func (g *Guest) Log() string { return filepath.Join(g.lab.Dir, g.name+".log") }

// Events returns what the guest's DHCP client has reported so far.
func (g *Guest) Events() ([]GuestEvent, error) {
	data, err := os.ReadFile(g.Log())
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	return parseGuestEvents(string(data))
}

// parseGuestEvents finds the script's events in the log. It skips a last line that is not complete yet.
func parseGuestEvents(log string) ([]GuestEvent, error) {
	var events []GuestEvent
	for line := range strings.Lines(log) {
		told, ok := strings.CutPrefix(line, "guest: ")
		fields := strings.Fields(told)
		if !ok || !strings.HasSuffix(line, "\n") || len(fields) == 0 {
			continue
		}
		e := GuestEvent{Kind: fields[0]}
		if e.Kind == "bound" || e.Kind == "renew" {
			if len(fields) != 3 {
				return nil, fmt.Errorf("event %q of a guest has no address and server", line)
			}
			var err error
			if e.Addr, err = netip.ParsePrefix(fields[1]); err == nil {
				e.Server, err = netip.ParseAddr(fields[2])
			}
			if err != nil {
				return nil, fmt.Errorf("event %q of a guest: %w", line, err)
			}
		}
		events = append(events, e)
	}
	return events, nil
}

// Await waits for the n-th event of a kind, counted from 1, since the guest was made.
func (g *Guest) Await(ctx context.Context, kind string, n int) (GuestEvent, error) {
	var found GuestEvent
	var failure error
	err := await(ctx, fmt.Sprintf("%s number %d of %s", kind, n, g.name), func() bool {
		events, err := g.Events()
		if failure = err; err != nil {
			return true
		}
		seen := 0
		for _, e := range events {
			if e.Kind == kind {
				seen++
			}
			if seen == n {
				found = e
				return true
			}
		}
		return false
	})
	return found, errors.Join(failure, err)
}
