// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

const (
	bridgeName = "br0"
	bridgeAddr = "10.66.0.1"
	podDevice  = "eth0"
	netnsDir   = "/run/netns"
	// changeTime is how long links may take to come up.
	changeTime = time.Minute
)

// network is a bridge in this network namespace, with all pods on it.
type network struct {
	pods []*pod
}

// pod is a network namespace with an interface on the bridge.
type pod struct {
	name, netns string
	port        string // the bridge's end of the wire
	hw          net.HardwareAddr
	links       *netlink.Handle
	link        netlink.Link
}

// newNetwork makes a bridge and n pods whose interfaces are down. All of it ends with the
// process, which lab.Isolate has isolated.
func newNetwork(n int) (*network, error) {
	// Only what is measured may be on the wires: no IPv6, and no IGMP of a bridge that snoops.
	if err := withoutIPv6(); err != nil {
		return nil, err
	}
	for _, args := range [][]string{
		{"link", "add", bridgeName, "up", "type", "bridge", "mcast_snooping", "0"},
		{"addr", "add", bridgeAddr + "/16", "dev", bridgeName},
	} {
		if out, err := exec.Command("ip", args...).CombinedOutput(); err != nil {
			return nil, fmt.Errorf("ip %v: %w: %s", args, err, out)
		}
	}
	bridge, err := netlink.LinkByName(bridgeName)
	if err != nil {
		return nil, err
	}
	net := &network{}
	for i := range n {
		p := newPod(i)
		if err := p.make(bridge.Attrs().Index); err != nil {
			return nil, fmt.Errorf("making pod %s: %w", p.name, err)
		}
		net.pods = append(net.pods, p)
	}
	return net, nil
}

// newPod returns the i-th pod, with its names and its MAC address.
func newPod(i int) *pod {
	name := fmt.Sprintf("p%d", i)
	return &pod{
		name: name, netns: filepath.Join(netnsDir, name), port: fmt.Sprintf("veth%d", i),
		hw: []byte{0x02, 0, 0, 0, byte(i >> 8), byte(i)},
	}
}

func (p *pod) make(bridge int) error {
	space, err := newNetns(p.name)
	if err != nil {
		return err
	}
	defer space.Close()
	veth := &netlink.Veth{
		LinkAttrs: netlink.LinkAttrs{Name: p.port, MasterIndex: bridge, Flags: net.FlagUp},
		PeerName:  podDevice, PeerHardwareAddr: p.hw, PeerNamespace: netlink.NsFd(space),
	}
	if err := netlink.LinkAdd(veth); err != nil {
		return fmt.Errorf("adding %s: %w", p.port, err)
	}
	return p.open(space)
}

// open opens the pod's interface through its network namespace.
func (p *pod) open(space netns.NsHandle) (err error) {
	if p.links, err = netlink.NewHandleAt(space, unix.NETLINK_ROUTE); err != nil {
		return err
	}
	p.link, err = p.links.LinkByName(podDevice)
	return err
}

// newNetns makes a named network namespace.
func newNetns(name string) (netns.NsHandle, error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	own, err := netns.Get()
	if err != nil {
		return netns.None(), err
	}
	defer own.Close()
	space, err := netns.NewNamed(name)
	if err != nil {
		return netns.None(), err
	}
	return space, errors.Join(withoutIPv6(), netns.Set(own))
}

// withoutIPv6 switches IPv6 off in the calling thread's network namespace.
func withoutIPv6() error {
	for _, of := range []string{"all", "default"} {
		if err := os.WriteFile("/proc/sys/net/ipv6/conf/"+of+"/disable_ipv6", []byte("1"), 0); err != nil {
			return err
		}
	}
	return nil
}

// prepare sets the pods' interfaces up, and flushes this namespace's neighbour entries: the kernel has room for only 1024.
func (n *network) prepare(ctx context.Context) error {
	for _, p := range n.pods {
		if err := p.links.LinkSetUp(p.link); err != nil {
			return fmt.Errorf("%s of pod %s: %w", podDevice, p.name, err)
		}
	}
	for _, p := range n.pods {
		if err := p.awaitCarrier(ctx); err != nil {
			return err
		}
	}
	if out, err := exec.CommandContext(ctx, "ip", "neigh", "flush", "dev", bridgeName).CombinedOutput(); err != nil {
		return fmt.Errorf("forgetting neighbours: %w: %s", err, out)
	}
	return nil
}

// awaitCarrier waits until the interface is operational.
func (p *pod) awaitCarrier(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, changeTime, fmt.Errorf("not within %v", changeTime))
	defer cancel()
	return await(ctx, "the link of pod "+p.name, time.Millisecond, func() (bool, error) {
		link, err := p.links.LinkByIndex(p.link.Attrs().Index)
		if err != nil {
			return false, err
		}
		return link.Attrs().OperState == netlink.OperUp, nil
	})
}

// await polls done until it returns true or an error.
func await(ctx context.Context, what string, pause time.Duration, done func() (bool, error)) error {
	tick := time.NewTicker(pause)
	defer tick.Stop()
	for {
		yes, err := done()
		if yes || err != nil {
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("waiting for %s: %w", what, context.Cause(ctx))
		}
	}
}
