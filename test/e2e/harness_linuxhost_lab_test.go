// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"

	"github.com/mdlayher/packet"
	"github.com/vishvananda/netlink"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/behavior"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// linuxHost is the network stack of a pod, a guest or an outside host. It sends nothing unless it is asked to, and
// trusts its neighbor cache for hours.
type linuxHost struct {
	w           *world
	netns, path string
	// devices maps an address to its device, or to its label if it is a device's further address.
	devices map[behavior.Address]string
	// clients holds the DHCP client of each device that has one.
	clients map[string]*udhcpc
	// membership is the socket that has joined a multicast group, or nil.
	membership *net.UDPConn
}

// linuxHosts counts the hosts, for their names.
var linuxHosts atomic.Int32

func (w *world) newLinuxHost() *linuxHost {
	netns := w.addNetns(fmt.Sprint("host", linuxHosts.Add(1)))
	h := &linuxHost{w: w, netns: netns, path: w.Lab.NetnsPath(netns), devices: map[behavior.Address]string{}, clients: map[string]*udhcpc{}}
	h.setSysctl("ipv6/conf/default/disable_ipv6", "1")
	h.setSysctl("ipv4/conf/all/rp_filter", "2")
	w.t.Cleanup(h.stopPrograms)
	return h
}

// runIP runs commands of ip(8), one on each line, in the network namespace at a path.
func (w *world) runIP(netnsPath, format string, args ...any) {
	w.t.Helper()
	cmd := exec.CommandContext(w.t.Context(), "nsenter", "--net="+netnsPath, "ip", "-batch", "-")
	cmd.Stdin = strings.NewReader(fmt.Sprintf(format, args...) + "\n")
	w.must(runCommand(cmd))
}

func (h *linuxHost) do(f func() error) error { return socketHost{netnsPath: h.path}.inNetns(f) }

// setSysctl changes a setting, unless the kernel is too old to have it.
func (h *linuxHost) setSysctl(name, value string) {
	err := h.do(func() error { return os.WriteFile("/proc/sys/net/"+name, []byte(value), 0) })
	if !os.IsNotExist(err) {
		h.w.must(err)
	}
}

// useDevice records which device is to have an address.
func (h *linuxHost) useDevice(address behavior.Address, device string) {
	h.devices[address] = device
	h.setSysctl("ipv4/neigh/"+device+"/base_reachable_time_ms", "14400000")
	// A guest's veth loses its carrier in a migration, unlike a VM's NIC.
	h.setSysctl("ipv4/conf/"+device+"/arp_evict_nocarrier", "0")
}

// addAddress adds an address under a label, which is a device's name with an optional suffix such as ":1".
func (h *linuxHost) addAddress(label string, addr netip.Prefix) {
	device, _, _ := strings.Cut(label, ":")
	h.w.runIP(h.path, "address add %s dev %s label %s", addr, device, label)
}

// addressOn returns the address that has a label now.
func (h *linuxHost) addressOn(label string) (netip.Addr, error) {
	var addrs []netlink.Addr
	err := h.do(func() (err error) {
		addrs, err = netlink.AddrList(nil, netlink.FAMILY_V4)
		return err
	})
	if err != nil {
		return netip.Addr{}, err
	}
	for _, addr := range addrs {
		if addr.Label == label {
			return netip.AddrFrom4([4]byte(addr.IP.To4())), nil
		}
	}
	return netip.Addr{}, fmt.Errorf("%s has no address", label)
}

// waitForLink waits until a device passes frames. The kernel acts on a new carrier in the background, which can take a second or
// more. Until then the device, or the bridge that has it as a port, drops them.
func (w *world) waitForLink(netnsPath, device string) {
	w.t.Helper()
	poll.Eventually(w.t, func() error {
		out, err := exec.CommandContext(w.t.Context(), "nsenter", "--net="+netnsPath, "ip", "-details", "link", "show", "dev", device).CombinedOutput()
		if err != nil || !strings.Contains(string(out), "state UP") || strings.Contains(string(out), "state disabled") {
			return errors.Join(err, fmt.Errorf("%s passes no frames: %s", device, out))
		}
		return nil
	})
}

// announce sends one gratuitous ARP request.
func (h *linuxHost) announce(device string, addr netip.Addr) {
	h.w.must(h.do(func() error {
		link, err := net.InterfaceByName(device)
		if err != nil {
			return err
		}
		conn, err := packet.Listen(link, packet.Raw, 0, nil)
		if err != nil {
			return err
		}
		defer conn.Close()
		_, err = conn.WriteTo(arpFrame(broadcast, link.HardwareAddr, link.HardwareAddr, addr, addr), &packet.Addr{HardwareAddr: broadcast})
		return err
	}))
}

func (h *linuxHost) joinGroup(group netip.Addr) {
	h.w.must(h.do(func() error {
		link, err := net.InterfaceByName(h.devices[behavior.FirstNIC])
		if err != nil {
			return err
		}
		h.membership, err = net.ListenMulticastUDP("udp4", link, &net.UDPAddr{IP: group.AsSlice()})
		return err
	}))
}

// forgetNeighbors is for a host that was cut off, and so has missed announcements on any network.
func (h *linuxHost) forgetNeighbors() { h.w.runIP(h.path, "neighbor flush all") }

// forgetAliases removes the neighbors that have a MAC address, apart from the one whose address belongs to it.
func (h *linuxHost) forgetAliases(mac net.HardwareAddr, own netip.Addr) {
	var neighbors []netlink.Neigh
	poll.Eventually(h.w.t, func() error { // Other plans can interrupt the list.
		return h.do(func() (err error) {
			neighbors, err = netlink.NeighList(0, netlink.FAMILY_V4)
			return err
		})
	})
	for _, neighbor := range neighbors {
		if bytes.Equal(neighbor.HardwareAddr, mac) && !neighbor.IP.Equal(own.AsSlice()) {
			h.w.runIP(h.path, "neighbor flush to %s", neighbor.IP)
		}
	}
}

func (h *linuxHost) stopPrograms() {
	for device := range h.clients {
		h.stopClient(device)
	}
	if h.membership != nil {
		h.membership.Close()
		h.membership = nil
	}
}
