//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// waitForAddressGone waits until neither OVN nor the DHCP server has an address that a machine had.
func (w *world) waitForAddressGone(addr netip.Prefix) {
	w.t.Helper()
	w.eventually(func() string {
		for _, table := range []string{"Logical_Switch_Port", "Address_Set"} {
			if out := w.nbctl("--columns=addresses", "list", table); strings.Contains(out, addr.Addr().String()) {
				return fmt.Sprintf("%s is in %s: %s", addr, table, out)
			}
		}
		leases, err := w.Lab.DHCP.Leases()
		w.must(err)
		for _, l := range leases {
			if l.Addr == addr.Addr() {
				return fmt.Sprintf("lease %+v", l)
			}
		}
		return ""
	})
}

// TestGuestHasAnotherAddress has a guest with another client identifier than its pod's ADD
// used, so that it gets another address. OVN must follow, even after a crash of the node
// daemon, and the ADD's lease must be released.
func TestGuestHasAnotherAddress(t *testing.T) {
	testenv.Declare(t, testenv.OlderOVN)
	t.Parallel()
	w := newWorld(t, site.Options{})
	w.setIPAM(podnet.IPAM{GuestClientID: podnet.GuestClientIDMAC})
	v := w.newVM("vm1", 0)
	w.waitForVMAddress(v, podnet.StateOpen, v.addr)
	g := w.addGuest(v)
	first := w.restartDHCPClient(g, 1, duidArgs(1)...)
	if first == v.addr {
		t.Fatalf("the guest was given %s, as its ADD", first)
	}
	w.waitForVMAddress(v, podnet.StateBound, first)
	w.waitForGuestReachable(g, first)
	w.waitForAddressGone(v.addr)
	w.waitForPodEvent(v.pod, "DHCPAddressChanged", first.Addr().String())
	if _, addr := resultAddresses(t, w.callCNI(0, v.call)); addr != first {
		t.Errorf("a repeated ADD gives %s, the guest has %s", addr, first)
	}

	w.must(w.StopNode(0, syscall.SIGKILL))
	w.must(w.StartNode(t.Context(), 0))
	w.must(g.Renew())
	w.waitForDHCPEvent(g, first, "renew", 1)
	w.waitForVMAddress(v, podnet.StateBound, first)
	second := w.restartDHCPClient(g, 2, duidArgs(2)...)
	if second == first {
		t.Fatalf("with another identifier the guest was given %s again", second)
	}
	w.waitForVMAddress(v, podnet.StateBound, second)
	w.waitForGuestReachable(g, second)
	for line := range strings.Lines(w.Lab.DHCP.Log()) {
		if strings.Contains(line, "DHCPRELEASE") && !strings.Contains(line, v.addr.Addr().String()) {
			t.Errorf("the guest's own lease was given back: %s", line)
		}
	}
	v.call.Command = "DEL"
	w.callCNI(0, v.call)
	if l := w.lease(v.mac.String()); l == nil || l.Addr != second.Addr() {
		t.Errorf("after DEL the guest's lease is %+v, want %s", l, second)
	}
}

// TestServerMovesGuest has the server answer a guest's renewal with a NAK. OVN must follow to the next address.
func TestServerMovesGuest(t *testing.T) {
	t.Parallel()
	hosts := filepath.Join(t.TempDir(), "hosts")
	if err := os.WriteFile(hosts, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	w := newWorld(t, site.Options{Lab: lab.Options{DNSMasqArgs: []string{"--dhcp-hostsfile=" + hosts}}})
	v := w.newVM("vm1", 0)
	g := w.addGuest(v)
	if got := w.restartDHCPClient(g, 1); got != v.addr {
		t.Fatalf("the guest was given %s, its ADD %s", got, v.addr)
	}
	w.waitForVMAddress(v, podnet.StateBound, v.addr)

	moved := w.hostPrefix(60)
	w.must(os.WriteFile(hosts, fmt.Appendf(nil, "%s,%s\n", v.mac, moved.Addr()), 0o644))
	w.must(w.Lab.DHCP.Stop())
	w.must(w.Lab.DHCP.Start(t.Context()))
	w.must(g.Renew())
	w.waitForDHCPEvent(g, moved, "bound", 2)
	_, after, ok := strings.Cut(w.Lab.DHCP.Log(), "DHCPNAK")
	if n := strings.Count(after, "DHCPDISCOVER("); !ok || n > 2 {
		t.Errorf("NAK %v, then %d DISCOVER", ok, n)
	}
	w.waitForVMAddress(v, podnet.StateBound, moved)
	w.waitForGuestReachable(g, moved)
	w.waitForAddressGone(v.addr)
}

// TestStaticGuest has guests use another address than the leased one. If the network doesn't allow that, OVN
// must drop their packets, and an Event must say so. If it does, OVN must learn each address.
func TestStaticGuest(t *testing.T) {
	testenv.Declare(t, testenv.MainJob, testenv.Interconnect)
	t.Parallel()
	w := newWorld(t, site.Options{})
	v := w.newVM("vm1", 0)
	g := w.addGuest(v)
	w.restartDHCPClient(g, 1)
	w.waitForVMAddress(v, podnet.StateBound, v.addr)
	claimed := w.hostPrefix(77)
	silence := w.startStaticAddress(g, claimed)
	w.waitForPodEvent(v.pod, watcher.ReasonClaimDropped, claimed.Addr().String())
	w.waitForFlows(0)
	if err := w.checkNoPingReply(g.Netns, w.Lab.Phys.Gateway.String()); err != nil {
		t.Errorf("port security must drop the guest's packets: %v", err)
	}
	w.waitForVMAddress(v, podnet.StateBound, v.addr)
	silence()

	w.lan = w.lanWith(map[string]any{"learn": podnet.LearnAll})
	w.must(w.PutNetwork(w.lan))
	v = w.newVM("vm2", 0)
	g = w.addGuest(v)
	w.restartDHCPClient(g, 1)
	w.waitForVMAddress(v, podnet.StateBound, v.addr)
	for i, n := range []byte{81, 82, 81} {
		if i == 2 {
			w.must(w.StopNode(0, syscall.SIGKILL))
			w.must(w.StartNode(t.Context(), 0))
		}
		silence := w.startStaticAddress(g, w.hostPrefix(n))
		w.waitForVMAddress(v, podnet.StateBound, w.hostPrefix(n))
		silence()
		w.waitForGuestReachable(g, w.hostPrefix(n))
		w.waitForPodEvent(v.pod, "DHCPAddressChanged", w.hostPrefix(n).Addr().String())
	}
	// A lease has precedence over a learned address.
	again := w.restartDHCPClient(g, 2)
	w.waitForVMAddress(v, podnet.StateBound, again)
	w.waitForGuestReachable(g, again)
}

// TestAddressFromMACBinding follows a guest's address from its ARP to the southbound table MAC_Binding, and from there
// through the controller to its port. The node daemon is stopped, so that it can't have reported the address.
func TestAddressFromMACBinding(t *testing.T) {
	testenv.Declare(t, testenv.MainJob)
	t.Parallel()
	w := newWorld(t, site.Options{})
	w.lan = w.lanWith(map[string]any{"learn": podnet.LearnAll})
	w.must(w.PutNetwork(w.lan))
	v := w.newVM("vm1", 0)
	g := w.addGuest(v)
	w.waitForVMAddress(v, podnet.StateOpen, v.addr)
	w.must(w.StopNode(0, syscall.SIGTERM))
	w.must(w.StopController(0, syscall.SIGTERM))

	chosen := w.hostPrefix(50)
	silence := w.startStaticAddress(g, chosen)
	w.eventually(func() string {
		mac, err := w.Lab.Sbctl(t.Context(), "--bare", "--columns=mac", "find", "MAC_Binding",
			"logical_port="+podnet.LearnerPortName("lan"), "ip="+chosen.Addr().String())
		if err != nil || strings.TrimSpace(mac) != v.mac.String() {
			return fmt.Sprintf("MAC_Binding has %q for %s, want %s: %v", mac, chosen.Addr(), v.mac, err)
		}
		return ""
	})
	silence()
	if diff := w.vmAddressMismatch(v, podnet.StateOpen, v.addr); diff != "" {
		t.Fatalf("the port has changed without the controller (-want +got):\n%s", diff)
	}

	w.must(w.StartController())
	w.eventually(func() string {
		if got, want := w.nbctl("lsp-get-port-security", v.port()), v.mac.String()+" "+chosen.Addr().String(); got != want {
			return fmt.Sprintf("port security %q, want %q", got, want)
		}
		return ""
	})
	w.waitForGuestReachable(g, chosen)

	w.must(w.StartNode(t.Context(), 0))
	w.waitForVMAddress(v, podnet.StateBound, chosen)
	w.waitForAddressGone(v.addr)
	w.waitForGuestReachable(g, chosen)
}

// waitForAnnouncements waits until a restarted ovn-controller has announced a VM's address. If this OVN
// announces no guests, it waits only for the flows.
func (w *world) waitForAnnouncements(v *vm) {
	w.t.Helper()
	if !w.hasGuestAnnouncements() {
		w.nbctl("--wait=hv", "sync")
		return
	}
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
	defer cancel()
	announced := fmt.Sprintf("arp and ether src %s and arp src host %s", v.mac, v.addr.Addr())
	if out, err := w.Lab.InPhys(ctx, "tcpdump", "-n", "-c2", "-i", w.Lab.Phys.Bridge, announced).CombinedOutput(); err != nil {
		w.t.Fatalf("OVN has not announced the address: %v: %s", err, out)
	}
}

// TestSilentGuest has a guest that sends nothing. Its port must not be pinned by what OVN announces in its
// name, nor by forged ARP from the physical network.
func TestSilentGuest(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	w.lan = w.lanWith(map[string]any{"learn": podnet.LearnAll})
	w.must(w.PutNetwork(w.lan))
	v := w.newVM("vm1", 0)
	w.waitForVMAddress(v, podnet.StateOpen, v.addr)
	w.must(w.Lab.Nodes[0].StopController())
	w.must(w.Lab.Nodes[0].StartController())
	w.waitForAnnouncements(v)

	forged := w.hostPrefix(99)
	for _, args := range [][]string{
		{"ip", "link", "add", "forger", "address", v.mac.String(), "type", "veth", "peer", "name", "forger-br"},
		{"ip", "link", "set", "forger-br", "master", w.Lab.Phys.Bridge, "up"},
		{"ip", "link", "set", "forger", "up"},
		{"ethtool", "-K", "forger", "tx", "off"},
		{"ip", "addr", "add", forged.String(), "dev", "forger"},
		{"busybox", "arping", "-c3", "-U", "-I", "forger", forged.Addr().String()},
		{"ip", "link", "del", "forger"},
	} {
		out, err := w.Lab.InPhys(t.Context(), args[0], args[1:]...).CombinedOutput()
		// arping fails, since nobody answers an announcement.
		if err != nil && args[0] != "busybox" {
			t.Fatalf("%v: %v: %s", args, err, out)
		}
	}
	w.waitForVMAddress(v, podnet.StateOpen, v.addr)
	// ARP of the guest itself counts.
	g := w.addGuest(v)
	silence := w.startStaticAddress(g, w.hostPrefix(98))
	w.waitForVMAddress(v, podnet.StateBound, w.hostPrefix(98))
	silence()
	learned, err := w.Lab.Sbctl(t.Context(), "--bare", "--columns=ip", "find", "MAC_Binding", "logical_port="+podnet.LearnerPortName("lan"))
	w.must(err)
	if strings.Contains(learned, forged.Addr().String()) {
		t.Errorf("%s was learned from the physical network", forged)
	}
	w.waitForAddressGone(v.addr) // the guest never used the ADD's lease
}

// TestLearnOff turns learning off. The guest may use the address that its ADD found, and no other one.
func TestLearnOff(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{NodeArgs: []string{"--learn", podnet.LearnOff}, ControllerArgs: []string{"--learn", podnet.LearnOff}})
	v := w.newVM("vm1", 0)
	g := w.addGuest(v)
	w.restartDHCPClient(g, 1)
	w.waitForPing(g.Netns, w.Lab.Phys.Gateway.String())
	other := w.restartDHCPClient(g, 2, duidArgs(1)...)
	if err := w.checkNoPingReply(g.Netns, w.Lab.Phys.Gateway.String()); err != nil {
		t.Errorf("the guest must not be able to use %s: %v", other, err)
	}
	if diff := w.vmAddressMismatch(v, podnet.StateOpen, v.addr); diff != "" || other == v.addr {
		t.Errorf("the guest has %s: %s", other, diff)
	}
}
