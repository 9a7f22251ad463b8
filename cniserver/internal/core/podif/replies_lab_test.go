// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package podif

import (
	"bytes"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/mdlayher/packet"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

// TestCopyReplies checks that a new pod gets its broadcast replies from an older port of its network, and nothing else.
func TestCopyReplies(t *testing.T) {
	cnitest.EnterPod(t, 1500, 0)
	attachments := map[string]state.Attachment{}
	for i, name := range []string{"foreign", "old", "new"} {
		a := state.Attachment{State: state.Live, Sequence: uint64(i), ContainerID: name, IfName: name + "pod", HostIfName: name + "host"}
		a.Network = "lan"
		a.MAC = net.HardwareAddr{2, 0, 0, 0, 0, byte(i)}.String()
		if name == "foreign" {
			a.Network = "dmz"
		}
		cnitest.RunIP(t, "link add", a.HostIfName, "address", HostMAC(a.ContainerID, a.IfName), "up type veth peer name", a.IfName)
		cnitest.RunIP(t, "link set", a.IfName, "up")
		attachments[name] = a
	}
	open := func(ifname string) *packet.Conn {
		ifi, err := net.InterfaceByName(ifname)
		if err != nil {
			t.Fatal(err)
		}
		conn, err := packet.Listen(ifi, packet.Raw, unix.ETH_P_IP, nil)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		return conn
	}
	pod, client := open("newpod"), attachments["new"].HardwareAddr()
	stop, err := CopyDHCPReplies(attachments["new"], attachments)
	if err != nil {
		t.Fatal(err)
	}
	defer stop()

	reply := func(why string, dst, chaddr net.HardwareAddr, port uint16) []byte {
		m := &dhcpv4.DHCPv4{OpCode: dhcpv4.OpcodeBootReply, ClientHWAddr: chaddr, BootFileName: why}
		to := netip.AddrPortFrom(netip.MustParseAddr("255.255.255.255"), port)
		return ether.UDPFrame(net.HardwareAddr{2, 0, 0, 0, 0, 9}, dst, netip.MustParseAddrPort("192.0.2.1:67"), to, m.ToBytes())
	}
	all, other := ether.Broadcast(), attachments["old"].HardwareAddr()
	want := reply("wanted", all, client, dhcpv4.ClientPort)
	for _, sent := range []struct {
		on    string
		frame []byte
	}{
		{"oldpod", reply("sent by the older pod", all, client, dhcpv4.ClientPort)},
		{"foreignhost", reply("on another network", all, client, dhcpv4.ClientPort)},
		{"oldhost", reply("for another client", all, other, dhcpv4.ClientPort)},
		{"oldhost", reply("unicast", other, client, dhcpv4.ClientPort)},
		{"oldhost", reply("to a server", all, client, dhcpv4.ServerPort)},
		{"oldhost", slices.Insert(reply("on a VLAN", all, client, dhcpv4.ClientPort), 12, 0x81, 0, 0, 7)},
		{"oldhost", want},
	} {
		if _, err := open(sent.on).WriteTo(sent.frame, &packet.Addr{HardwareAddr: all}); err != nil {
			t.Fatal(err)
		}
	}
	if err := pod.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	got := make([]byte, 2048)
	n, _, err := pod.ReadFrom(got)
	if err != nil || !bytes.Equal(got[:n], want) {
		t.Errorf("the first frame in the new pod is %q, error %v; want %q", got[:n], err, want)
	}
}
