// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestScopesFitServerInUse adds the guides' scopes to DHCP servers that have clients of their own on a second interface.
func TestScopesFitServerInUse(t *testing.T) {
	t.Parallel()
	w := newOverlay(t, site.Options{Lab: lab.Options{OverlayGateways: 1}})
	w.runInServer("ip link add office up type bridge && ip address add 192.168.7.1/24 dev office")
	for kind, guides := range map[string][]string{
		lab.ServerDnsmasq: {"routed-racks.md", "layer3.md", "layer2.md"},
		lab.ServerKea:     {"layer3.md", "layer2.md"},
	} {
		w.runSubtest(kind, func(w *world) {
			running := w.addOfficeHost(kind[:3])
			server := w.startConfigured(kind, configWithScopes(kind))
			addr := running.boot()
			for i, guide := range guides {
				w.must(server.Reconfigure(w.t.Context(), configWithScopes(kind, w.scopesOfGuide(guide, kind)...)))
				running.renew(addr)
				w.addOfficeHost(fmt.Sprint(kind[:3], i)).boot()
				if kind == lab.ServerDnsmasq {
					if out := w.runIn(running.netns, "busybox", "nslookup", "-type=a", "files.site.test.", "192.168.7.1"); !strings.Contains(out, "192.168.7.9") {
						w.t.Errorf("with the scope of %s, DNS answers:\n%s", guide, out)
					}
				}
			}
			// The last scope is that of the world's network.
			pod, netns := w.newPod("web-"+strings.ToLower(kind), 0)
			if _, got := resultAddresses(w.t, w.callCNI(0, w.Attach("ADD", pod, w.lan, netns))); got.Masked() != w.Lab.Overlay.Subnet {
				w.t.Errorf("the pod has %s, want an address of %s", got, w.Lab.Overlay.Subnet)
			}
			w.waitForPing(netns, w.Lab.Phys.Gateway.String())
			w.callCNI(0, w.Attach("DEL", pod, w.lan, netns))
		})
	}
}

func (w *world) runInServer(script string) {
	w.t.Helper()
	w.must(runCommand(w.Lab.Overlay.InServer(w.t.Context(), "sh", "-c", script)))
}

// An officeHost is a client on the DHCP server's own link.
type officeHost struct {
	*world
	client *lab.DHCPClient
	netns  string
}

func (w *world) addOfficeHost(name string) officeHost {
	w.t.Helper()
	netns := w.addNetns("office-" + name)
	w.runInServer(fmt.Sprintf("ip link add %[1]s up master office type veth peer name eth0 netns %s && ethtool -K office tx off", name, w.Lab.NetnsPath(netns)))
	w.runIn(netns, "ip", "link", "set", "eth0", "up")
	w.runIn(netns, "ethtool", "-K", "eth0", "tx", "off") // Kea's raw socket would see unfinished checksums.
	client, err := w.Lab.NewDHCPClient(lab.Udhcpc, name)
	w.must(err)
	return officeHost{w, client, netns}
}

// boot waits until the host has a lease and the router of the server's own scope.
func (h officeHost) boot() netip.Addr {
	h.t.Helper()
	h.must(h.client.Start(h.netns))
	h.t.Cleanup(func() { h.must(h.client.Quit()) })
	addr, err := h.client.Await(h.t.Context())
	h.must(err)
	h.eventually(func() string {
		if routes := h.runIn(h.netns, "ip", "route"); !strings.Contains(routes, "default via 192.168.7.1 ") {
			return "the server's own client has these routes:\n" + routes
		}
		return ""
	})
	return addr.Addr()
}

// renew has the host renew its lease, which the server must extend.
func (h officeHost) renew(addr netip.Addr) {
	h.t.Helper()
	leases := func() int {
		log, err := os.ReadFile(h.client.Log())
		h.must(err)
		return strings.Count(string(log), "lease of "+addr.String()+" obtained")
	}
	before := leases()
	h.must(h.client.Signal(syscall.SIGUSR1))
	h.eventually(func() string {
		if leases() == before {
			return fmt.Sprintf("the server has not renewed the lease of %s", addr)
		}
		return ""
	})
}
