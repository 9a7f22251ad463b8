// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// serveRoutes starts dhcpd with n routes in option 121, and further statements.
func (w *siteWorld) serveRoutes(n int, statements string) {
	w.t.Helper()
	var routes []string
	for i := range n {
		routes = append(routes, fmt.Sprintf("24,172,16,%d,%s", i, strings.ReplaceAll(w.Lab.Phys.Gateway.String(), ".", ",")))
	}
	server, err := w.Lab.StartDhcpdWith(w.t.Context(), fmt.Sprintf(
		"option classless code 121 = array of unsigned integer 8;\noption classless %s;\n%s", strings.Join(routes, ","), statements))
	w.must(err)
	w.server = server
}

// TestSiteOverloadedReplyToGuest has more routes than fit the options field of a reply to dhclient.
func TestSiteOverloadedReplyToGuest(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newSiteWorld(t)
	w.serveRoutes(36, "option dhcp-parameter-request-list 1, 121;")
	host := w.newHosts(lab.Dhclient)[0]
	w.bootAsGuest(host)
	w.waitForOnline(host)
}

// TestSiteOverloadedReplyToPod adds a search list with nested compression, and an MTU that no interface can have.
func TestSiteOverloadedReplyToPod(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newSiteWorld(t)
	w.serveRoutes(145, `option domain-search "example.com", "corp.example.com", "lab.corp.example.com"; option interface-mtu 20;`)
	pod := w.startDualPod("web", 0, "lan")
	if got := strings.Count(w.runIn(pod.netns, "ip", "route"), "172.16."); got != 145 {
		t.Errorf("the pod has %d routes, want 145", got)
	}
	want := []string{"example.com", "corp.example.com", "lab.corp.example.com"}
	if got := w.callCNI(0, pod.call).DNS.Search; !slices.Equal(got, want) {
		t.Errorf("search list = %q, want %q", got, want)
	}
	w.waitForPodEvent(pod.pod, "DHCPOptionIgnored", "option 26")
}

var widePrefix = netip.MustParsePrefix("2001:db8:1::/64")

func newWIDEWorld(t *testing.T) (*world, *lab.WIDE) {
	t.Helper()
	w := newSiteWorld(t).world
	w.changePhysAddr("add", netip.PrefixFrom(widePrefix.Addr().Next(), 64))
	server, err := w.Lab.StartWIDE(t.Context(), widePrefix, time.Minute, "option domain-name-servers ff02::53;")
	w.must(err)
	w.lan = w.lanWith(map[string]any{"ipam": map[string]any{"type": "dhcp", "ipv6": podnet.IPv6DHCP}})
	w.must(w.PutNetwork(w.lan))
	return w, server
}

// TestSiteDHCPv6SourcePort has a server answer from an ephemeral port while a policy denies everything.
func TestSiteDHCPv6SourcePort(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w, _ := newWIDEWorld(t)
	w.apply(policyYAML("deny", `{podSelector: {matchExpressions: [{key: app, operator: NotIn, values: [free]}]}, policyTypes: [Ingress, Egress],
    ingress: [{ports: [{protocol: UDP, port: 9}]}], egress: [{ports: [{protocol: UDP, port: 9}]}]}`))
	free := w.startDualPod("free", 0, "lan")
	pod := w.startDualPod("web", 0, "lan")
	leased := w.waitForLease6(pod, widePrefix, false)
	w.waitForPodEvent(pod.pod, "DHCPOptionIgnored", "option 23")

	outside := w.openStationIn(w.Lab.PhysNetns(), w.Lab.Phys.Bridge, []byte{2, 0, 0, 0, 0xff, 1}, w.Lab.Phys.Gateway)
	local := podnet.LinkLocal(pod.mac)
	server := podnet.LinkLocal(outside.mac)
	rogue := podnet.LinkLocal(free.mac)
	at := netip.AddrPortFrom
	for i, c := range []struct {
		name     string
		from, to *station
		src, dst netip.AddrPort
		arrives  bool
	}{
		{"server's reply", outside, pod.station, at(server, 40000), at(local, 546), true},
		{"back to that port", pod.station, outside, at(local, 546), at(server, 40000), false},
		{"to another port", outside, pod.station, at(server, 547), at(local, 545), false},
		{"to a routable address", outside, pod.station, at(widePrefix.Addr().Next(), 40000), at(leased, 546), false},
		{"IPv4 to the client's port", outside, pod.station, at(outside.addr, 547), at(pod.addr, 546), false},
		{"IPv4 to the server's port", pod.station, outside, at(pod.addr, 546), at(outside.addr, 547), false},
		{"pod's reply to a pod", free.station, pod.station, at(rogue, 40000), at(local, 546), false},
		{"pod's reply to the site", free.station, outside, at(rogue, 40000), at(server, 546), false},
		{"pod's DHCPv4 reply", free.station, outside, at(free.addr, 40000), at(outside.addr, 68), false},
		{"pod's other datagram", free.station, outside, at(rogue, 40000), at(server, 545), true},
	} {
		frames := map[string][]byte{c.name: ether.UDPFrame(c.from.mac, c.to.mac, c.src, c.dst, fmt.Appendf(nil, "%32s", c.name))}
		marker := udpFrame(broadcast, c.from.mac, c.from.addr, broadcastIPv4, [2]uint16{9, 9}, fmt.Sprint("marker ", i))
		got := w.sendAndCollect(c.from, frames, marker, map[string]*station{"receiver": c.to}, func(string, []byte) {})
		if arrives := len(got["receiver"]) > 0; arrives != c.arrives {
			t.Errorf("%s: arrives = %v, want %v", c.name, arrives, c.arrives)
		}
	}

	guest := w.startDualGuest("vm1", 0)
	w.waitForGuestIPv6(guest, 0)
	dir := t.TempDir()
	client := w.Lab.InNetns(t.Context(), guest.Netns, "ld.so", "/usr/sbin/dhclient", "-6", "-d", "-cf", "/dev/null", "-lf", dir+"/leases", "--no-pid", "-sf", "/bin/true", "eth0")
	w.must(client.Start())
	w.eventually(func() string {
		if err := w.Lab.InPhys(t.Context(), "grep", "-q", "iaaddr 2001:db8:1::a", dir+"/leases").Run(); err != nil {
			return "the guest has no DHCPv6 lease"
		}
		return ""
	})
	w.must(client.Process.Kill())
	_ = client.Wait() // it was killed
}

// TestSiteDHCPv6NoBinding restarts a server without its leases. The pod must keep its address throughout.
func TestSiteDHCPv6NoBinding(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w, server := newWIDEWorld(t)
	pod := w.startDualPod("web", 0, "lan")
	leased := w.waitForLease6(pod, widePrefix, false)
	w.must(server.Restart(t.Context()))
	w.eventually(func() string {
		if log := server.Log(); !strings.Contains(log, "add a new binding") {
			return "the server has no binding: " + log
		}
		return ""
	})
	if log := server.Log(); !strings.Contains(log, "received request") || strings.Contains(log, "received solicit") {
		t.Errorf("want a REQUEST and no SOLICIT:\n%s", log)
	}
	if now := w.waitForLease6(pod, widePrefix, false); now != leased {
		t.Errorf("the pod has %s, want %s", now, leased)
	}
	w.assertNoEvent(pod.pod, "IPv6AddressChanged")
}

// TestSiteWithoutIPv4 has a VLAN with a DHCPv6 server alone. The ADD must say what is missing.
func TestSiteWithoutIPv4(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w, _ := newWIDEWorld(t)
	w.must(w.Lab.DHCP.Stop())
	pod := w.Pod("default", "web", 0, "uid-web")
	pod.Annotations = map[string]string{podnet.SelectionAnnotation: "lan"}
	w.must(w.PutPod(pod))
	_, err := w.CNI(t.Context(), 0, w.Attach("ADD", pod, w.lan, w.addNetns("sandbox")))
	if err == nil || !strings.Contains(err.Error(), "set ipam.ipv4 to off") {
		t.Errorf("ADD: %v, want an error about IPv6-only networks", err)
	}
}
