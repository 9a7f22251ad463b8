//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"encoding/hex"
	"fmt"
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
)

// startGuest adds a guest to a VM's pod, and starts its DHCP client.
func (w *world) startGuest(v *vm) *lab.Guest {
	w.t.Helper()
	g, err := w.Lab.AddGuest(w.t.Context(), v.netns, v.call.IfName, v.mac, "guest")
	w.must(err)
	w.must(g.Start(w.t.Context()))
	return g
}

// waitForDHCPEvent waits for the n-th DHCP event of a kind in the guest, which must
// have the address that the ADD returned.
func (w *world) waitForDHCPEvent(g *lab.Guest, want netip.Prefix, kind string, n int) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), waitTimeout)
	defer cancel()
	e, err := g.Await(ctx, kind, n)
	w.must(err)
	if e.Addr != want {
		w.t.Errorf("the guest was given %v, its ADD discovered %v", e.Addr, want)
	}
}

// waitForFirstLease waits until a guest has the address of its ADD. The ADD of a guest that may adopt an address waits
// only briefly for the DHCP server, so on a busy machine it may have none. The guest's own lease then becomes v.addr.
func (w *world) waitForFirstLease(g *lab.Guest, v *vm) {
	w.t.Helper()
	if v.addr.IsValid() {
		w.waitForDHCPEvent(g, v.addr, "bound", 1)
		return
	}
	if e, _ := w.entry(v.pod, w.lan.Namespace+"/"+w.lan.Name); e.Adoption == nil || len(e.Adoption.Ranges) == 0 {
		w.t.Fatalf("the ADD of %s has no address, although no range is open to its guest", v.pod.Name)
	}
	ctx, cancel := context.WithTimeout(w.t.Context(), waitTimeout)
	defer cancel()
	bound, err := g.Await(ctx, "bound", 1)
	w.must(err)
	v.addr = bound.Addr
}

// restartDHCPClient restarts a guest's DHCP client with these arguments, and returns the address of its n-th binding.
func (w *world) restartDHCPClient(g *lab.Guest, n int, args ...string) netip.Prefix {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), waitTimeout)
	defer cancel()
	w.must(g.Stop(ctx))
	g.ClientArgs = args
	w.must(g.Start(ctx))
	e, err := g.Await(ctx, "bound", n)
	w.must(err)
	return e.Addr
}

// addGuest adds a guest to a VM's pod. The guest's DHCP client doesn't run yet.
func (w *world) addGuest(v *vm) *lab.Guest {
	w.t.Helper()
	g, err := w.Lab.AddGuest(w.t.Context(), v.netns, v.call.IfName, v.mac, v.pod.Name)
	w.must(err)
	return g
}

// startStaticAddress gives a guest an address that the DHCP server hasn't leased, and has it
// broadcast ARP requests until stop is called.
func (w *world) startStaticAddress(g *lab.Guest, addr netip.Prefix) (stop func()) {
	w.t.Helper()
	w.must(g.Stop(w.t.Context()))
	w.runIn(g.Netns, "ip", "addr", "flush", "dev", "eth0")
	w.runIn(g.Netns, "ip", "addr", "add", addr.String(), "dev", "eth0")
	w.runIn(g.Netns, "ip", "link", "set", "eth0", "up")
	ctx, cancel := context.WithCancel(w.t.Context())
	cmd := w.Lab.InNetns(ctx, g.Netns, "busybox", "arping", "-b", "-I", "eth0", w.Lab.Phys.Gateway.String())
	w.must(cmd.Start())
	return func() {
		cancel()
		_ = cmd.Wait() // it was killed
	}
}

// duidArgs returns udhcpc's arguments for a client identifier with a DUID (RFC 4361).
func duidArgs(n byte) []string {
	return []string{"-C", "-x", "0x3d:" + hex.EncodeToString([]byte{255, 0, 0, 0, 1, 0, 2, 0, 0, 0xab, 0x11, n})}
}

// waitForGuestReachable waits until a guest and the physical network reach each other. The first packets may be lost
// while OVN updates its flows.
func (w *world) waitForGuestReachable(g *lab.Guest, addr netip.Prefix) {
	w.t.Helper()
	w.nbctl("--wait=hv", "sync")
	w.waitForPing(g.Netns, w.Lab.Phys.Gateway.String())
	w.waitForPing(physicalNetwork, addr.Addr().String())
}

// bootGuestOnline starts the guest of a NIC. It must get the ADD's address, and reach the gateway.
func (w *world) bootGuestOnline(v *vm) *lab.Guest {
	w.t.Helper()
	g := w.startGuest(v)
	w.waitForFirstLease(g, v)
	w.waitForPing(g.Netns, w.Lab.Phys.Gateway.String())
	return g
}

// waitForGuestOnline waits until a guest reaches the gateway.
func (w *world) waitForGuestOnline(g *lab.Guest) {
	w.t.Helper()
	w.nbctl("--wait=hv", "sync")
	w.eventually(func() string {
		out, err := g.Command(w.t.Context(), "ping", "-c1", "-w1", w.Lab.Phys.Gateway.String()).CombinedOutput()
		if err != nil {
			return fmt.Sprintf("guest %s doesn't reach the gateway: %s", g.MAC, out)
		}
		return ""
	})
}
