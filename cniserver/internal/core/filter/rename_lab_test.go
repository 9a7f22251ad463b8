//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/google/nftables"
	"github.com/mdlayher/packet"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
)

// maySendFrom reports whether the rules at an interface let packets with a source address leave.
func maySendFrom(t *testing.T, ifname string, source netip.Addr) bool {
	t.Helper()
	ifi, err := net.InterfaceByName(ifname)
	if err != nil {
		t.Fatal(err)
	}
	conn, err := packet.Listen(ifi, packet.Datagram, unix.ETH_P_IP, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	header := slices.Concat([]byte{0x45, 0, 0, 20, 0, 0, 0, 0, 1, 253, 0, 0}, source.AsSlice(), make([]byte, 4))
	for range 50 { // sampleRules lets the first few pass, addressed to the guest itself
		_, err = conn.WriteTo(header, &packet.Addr{HardwareAddr: ifi.HardwareAddr})
		if errors.Is(err, unix.ENOBUFS) {
			return false
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return true
}

// TestRulesFollowRename changes a guest's address after KubeVirt's rename, and then unplugs and plugs its NIC.
func TestRulesFollowRename(t *testing.T) {
	first, second := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")
	for _, attachedBy := range []string{"this version", "b0298c7"} {
		t.Run(attachedBy, func(t *testing.T) {
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			a := cnitest.EnterPod(t, 1500, 0)
			a.VM, a.HostIfName = "vm1", "other"
			a.Answered = true
			n := newTestNode(t)
			netns, err := podif.OpenNetns(a.Netns)
			must(err)
			defer netns.Close()
			port := kubevirt.LinksOf(a.IfName).Port
			expect := func(when string, want ...bool) {
				t.Helper()
				if got := []bool{maySendFrom(t, port, first), maySendFrom(t, port, second)}; !slices.Equal(got, want) {
					t.Errorf("%s: may send from %s and %s = %v, want %v", when, first, second, got, want)
				}
			}
			if attachedBy == "b0298c7" {
				must(replaceChain(a.IfName+sourceFilterSuffix, a.IfName, nftables.ChainHookEgress, sourceRules(first)))
				must(kubevirt.Bridge(a.Netns, a.IfName))
			} else {
				n.leases[a.IfName] = first
				n.apply(a)
				must(kubevirt.Bridge(a.Netns, a.IfName))
				expect("after the rename", true, false)
			}
			for range 2 { // the second time, the chain for the first name is gone
				n.leases[a.IfName] = second
				n.apply(a)
				expect("with a new lease", false, true)
			}
			chains, err := new(nftables.Conn).ListChains()
			must(err)
			if len(chains) != 4 {
				t.Errorf("a frame passes %d chains, want two at each end", len(chains))
			}

			for _, command := range []string{"del other", "del net1", "del k6t-net1", "add net1 type veth peer name other", "set other up"} {
				cnitest.RunIP(t, "link", command)
			}
			must(newTestNode(t).Install(t.Context(), &state.Add{Attachment: a}, netns))
			must(kubevirt.Bridge(a.Netns, a.IfName))
			expect("plugged again", true, true)
		})
	}
}
