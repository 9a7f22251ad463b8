// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package netdev_test

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestIsolate has a node with an address on its loopback, and a port whose far end is in the same namespace.
func TestIsolate(t *testing.T) {
	cnitest.EnterPod(t, 1500, 0)
	node := netip.MustParseAddrPort("192.0.2.1:7000")
	cnitest.RunIP(t, "link set lo up")
	cnitest.RunIP(t, "addr add", node.Addr(), "dev lo")
	service, err := net.ListenUDP("udp4", net.UDPAddrFromAddrPort(node))
	must(t, err)
	defer service.Close()
	addPort := func() {
		cnitest.RunIP(t, "link add port type veth peer name far")
		cnitest.RunIP(t, "link set far up")
	}
	reaches := func(wait time.Duration) (byARP, byUDP bool) {
		cnitest.RunIP(t, "link set port up")
		cnitest.RunIP(t, "route replace 198.51.100.0/24 dev port")
		return answersARP(t, node.Addr()), receives(t, service, node, wait)
	}

	addPort()
	if byARP, byUDP := reaches(poll.Timeout); !byARP || !byUDP {
		t.Fatalf("without isolation, the node is reached by ARP: %v, by UDP: %v", byARP, byUDP)
	}
	for range 2 { // the second device finds the rules of the first
		cnitest.RunIP(t, "link del port")
		addPort()
		must(t, netdev.Isolate("port"))
		if byARP, byUDP := reaches(briefly); byARP || byUDP {
			t.Errorf("the node is reached by ARP: %v, by UDP: %v", byARP, byUDP)
		}
		if addrs := cnitest.RunIP(t, "-o addr show dev port"); addrs != "" {
			t.Errorf("the port has addresses: %s", addrs)
		}
	}
	port, err := netdev.OpenIsolated("port")
	must(t, err)
	defer port.Close()
	if _, err := dhcp.Resolve(t.Context(), port, port.HardwareAddr(), node.Addr()); err != nil {
		t.Errorf("a packet socket on the port gets no answer from the far end: %v", err)
	}

	cnitest.RunIP(t, "link del port")
	if got := netdev.IsolatedInterfaces(); !slices.Equal(got, []string{"port"}) {
		t.Errorf("there are rules for %q", got)
	}
	must(t, errors.Join(netdev.EndIsolation("port"), netdev.EndIsolation("port")))
	if got := netdev.IsolatedInterfaces(); len(got) > 0 {
		t.Errorf("rules are left for %q", got)
	}
}

// TestDisableIPStack has a node that filters no sources, or filters them loosely, and has a default route.
func TestDisableIPStack(t *testing.T) {
	cnitest.EnterPod(t, 1500, 0)
	node := netip.MustParseAddrPort("192.0.2.1:7000")
	cnitest.RunIP(t, "link set lo up")
	cnitest.RunIP(t, "addr add", node.Addr(), "dev lo")
	cnitest.RunIP(t, "route add default dev net1")
	service, err := net.ListenUDP("udp4", net.UDPAddrFromAddrPort(node))
	must(t, err)
	defer service.Close()
	cnitest.RunIP(t, "link add port up type veth peer name far")
	cnitest.RunIP(t, "link set far up")
	setFilter := func(ifname, value string) {
		must(t, os.WriteFile("/proc/sys/net/ipv4/conf/"+ifname+"/rp_filter", []byte(value), 0))
	}
	setFilter("all", "0")
	setFilter("port", "0")
	if byARP, byUDP := answersARP(t, node.Addr()), receives(t, service, node, poll.Timeout); !byARP || !byUDP {
		t.Fatalf("before DisableIPStack, the node is reached by ARP: %v, by UDP: %v", byARP, byUDP)
	}
	must(t, netdev.DisableIPStack("port"))
	if answersARP(t, node.Addr()) {
		t.Error("the node answers ARP")
	}
	for _, value := range []string{"0", "2"} {
		setFilter("all", value)
		if receives(t, service, node, briefly) {
			t.Errorf("with rp_filter %s, the node is reached by UDP", value)
		}
	}
	if addrs := cnitest.RunIP(t, "-o addr show dev port"); addrs != "" {
		t.Errorf("the port has addresses: %s", addrs)
	}
}

// TestDisableIPStackOutlastsEnablingIPv6 sets net.ipv6.conf.all.disable_ipv6 to 0, as "sysctl --system" does on many nodes.
// The kernel then turns IPv6 on again on every interface.
func TestDisableIPStackOutlastsEnablingIPv6(t *testing.T) {
	cnitest.EnterPod(t, 1500, 0)
	for _, ifname := range []string{"muted", "plain"} {
		cnitest.RunIP(t, "link add", ifname, "up type veth peer name", ifname+"-far")
		cnitest.RunIP(t, "link set", ifname+"-far", "up")
		must(t, os.WriteFile("/proc/sys/net/ipv6/conf/"+ifname+"/accept_ra", []byte("2"), 0))
	}
	must(t, netdev.DisableIPStack("muted"))
	must(t, os.WriteFile("/proc/sys/net/ipv6/conf/all/disable_ipv6", []byte("0"), 0))
	poll.Eventually(t, func() error {
		advertiseRouter(t, "muted-far")
		advertiseRouter(t, "plain-far")
		if cnitest.RunIP(t, "-6 route show default dev plain") == "" {
			return errors.New("the node takes no router from an interface that is not muted")
		}
		return nil
	})
	if route := cnitest.RunIP(t, "-6 route show default dev muted"); route != "" {
		t.Errorf("the node has taken a router from the muted interface: %s", route)
	}
}

// advertiseRouter sends the advertisement of a default router from an interface.
func advertiseRouter(t *testing.T, ifname string) {
	from, err := net.InterfaceByName(ifname)
	must(t, err)
	conn, err := packet.Listen(from, packet.Raw, unix.ETH_P_IPV6, nil)
	must(t, err)
	defer conn.Close()
	const checksumAt = 2
	message := []byte{0: 134, 7: 255, 15: 0} // The type is followed by a router lifetime of 255 seconds, and no options.
	nodes := netip.IPv6LinkLocalAllNodes()
	frame := ether.IPFrame(from.HardwareAddr, ether.MulticastMAC(nodes), netip.MustParseAddr("fe80::1"), nodes, unix.IPPROTO_ICMPV6, 255, message, checksumAt)
	_, err = conn.WriteTo(frame, &packet.Addr{HardwareAddr: ether.MulticastMAC(nodes)})
	must(t, err)
}

func answersARP(t *testing.T, addr netip.Addr) bool {
	far, err := dhcp.OpenLink("", "far")
	must(t, err)
	defer far.Close()
	_, err = dhcp.Resolve(t.Context(), far, far.HardwareAddr(), addr)
	if !errors.Is(err, dhcp.ErrSilent) {
		must(t, err)
	}
	return err == nil
}

// briefly is how long to wait for a datagram that must not arrive. The kernel usually delivers within the write.
const briefly = 300 * time.Millisecond

func receives(t *testing.T, service *net.UDPConn, at netip.AddrPort, wait time.Duration) bool {
	far, err := net.InterfaceByName("far")
	must(t, err)
	port, err := net.InterfaceByName("port")
	must(t, err)
	conn, err := packet.Listen(far, packet.Raw, unix.ETH_P_IP, nil)
	must(t, err)
	defer conn.Close()
	frame := ether.UDPFrame(far.HardwareAddr, port.HardwareAddr, netip.MustParseAddrPort("198.51.100.7:7000"), at, []byte("hello"))
	_, err = conn.WriteTo(frame, &packet.Addr{HardwareAddr: port.HardwareAddr})
	must(t, err)
	must(t, service.SetReadDeadline(time.Now().Add(wait)))
	_, err = service.Read(make([]byte, 16))
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		must(t, err)
	}
	return err == nil
}
