// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/mdlayher/packet"
	"github.com/vishvananda/netlink"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

// Open vSwitch caches the list of ports to which it floods a DHCP server's broadcasts. When OVN reports a new port as
// installed, the cached list still lacks it, until a revalidator has gone through the datapath's flows. That takes
// longer than a server needs to answer, so the new pod would lose its OFFER whenever another one was broadcast in the
// last seconds, and its retransmission would have to wait for the node's limit on its frame rate.
//
// The older ports of the network do get the reply, so it is copied from one of them. Only frames that Open vSwitch
// has sent to that port count: they have passed the network's ACLs, and no pod can forge them.

// CopyDHCPReplies gives a new pod the broadcast DHCP replies for its MAC address that another pod of its network gets, until
// stop is called. others are the node's attachments. If none of them is such a pod, it does nothing. It also does
// nothing on an overlay, where no reply is flooded.
func CopyDHCPReplies(a state.Attachment, others map[string]state.Attachment) (stop func(), err error) {
	neighbor, ok := oldestPodOnSameNetwork(a, others)
	if !ok || a.HasVF() || a.Segment().IsRouted() {
		return func() {}, nil
	}
	from, err := listenOnHostVeth(neighbor, dhcpRepliesFilter(a.HardwareAddr()))
	if err != nil {
		return nil, err
	}
	to, err := listenOnHostVeth(a, []bpf.Instruction{bpf.RetConstant{}})
	if err != nil {
		return nil, errors.Join(err, from.Close())
	}
	go func() {
		defer to.Close()
		copyFrames(from, to)
	}()
	return func() { go from.Close() }, nil // closing takes the kernel longer than a DHCP exchange
}

// oldestPodOnSameNetwork returns the oldest pod with a veth pair on the network of a. The ports of virtual machines may be disabled.
func oldestPodOnSameNetwork(a state.Attachment, others map[string]state.Attachment) (oldest state.Attachment, ok bool) {
	for _, other := range others {
		isPod := other.State == state.Live && !other.IsVM() && !other.HasVF()
		if !isPod || other.Network != a.Network || other.Segment() != a.Segment() {
			continue
		}
		if !ok || other.Sequence < oldest.Sequence {
			oldest, ok = other, true
		}
	}
	return oldest, ok
}

// listenOnHostVeth opens a packet socket on the node's end of an attachment's veth pair.
func listenOnHostVeth(a state.Attachment, filter []bpf.Instruction) (*packet.Conn, error) {
	program, err := bpf.Assemble(filter)
	if err != nil {
		return nil, fmt.Errorf("assemble a packet filter: %w", err)
	}
	link, err := netlink.LinkByName(a.HostIfName)
	if err != nil {
		return nil, fmt.Errorf("find interface %s: %w", a.HostIfName, err)
	}
	device := &net.Interface{Index: link.Attrs().Index, HardwareAddr: link.Attrs().HardwareAddr}
	if device.HardwareAddr.String() != HostMAC(a.ContainerID, a.IfName).String() {
		return nil, fmt.Errorf("interface %s is no longer that of pod %s/%s", a.HostIfName, a.Namespace, a.Pod)
	}
	return packet.Listen(device, packet.Raw, unix.ETH_P_ALL, &packet.Config{Filter: program})
}

// copyFrames copies broadcasts until from fails or is closed.
func copyFrames(from, to *packet.Conn) {
	frame := make([]byte, 2048)
	for {
		n, _, err := from.ReadFrom(frame)
		if err != nil {
			return
		}
		_, _ = to.WriteTo(frame[:n], &packet.Addr{HardwareAddr: ether.Broadcast()}) // the client asks again if it is lost
	}
}

// dhcpRepliesFilter returns a filter for outgoing, untagged broadcasts from a DHCP server to a client.
func dhcpRepliesFilter(client net.HardwareAddr) []bpf.Instruction {
	const (
		udp    = ether.HeaderLen // plus X, the length of the IPv4 header
		chaddr = udp + 8 + 28
	)
	var filter []bpf.Instruction
	require := func(load bpf.Instruction, value uint32) {
		filter = append(filter, load, bpf.JumpIf{Cond: bpf.JumpEqual, Val: value, SkipTrue: 1}, bpf.RetConstant{})
	}
	require(bpf.LoadExtension{Num: bpf.ExtType}, unix.PACKET_OUTGOING)
	require(bpf.LoadExtension{Num: bpf.ExtVLANTagPresent}, 0)
	require(bpf.LoadAbsolute{Off: 0, Size: 4}, 0xffffffff)
	require(bpf.LoadAbsolute{Off: 4, Size: 2}, 0xffff)
	require(bpf.LoadAbsolute{Off: 12, Size: 2}, ether.TypeIPv4)
	require(bpf.LoadAbsolute{Off: ether.HeaderLen + 9, Size: 1}, ether.ProtocolUDP)
	filter = append(filter, bpf.LoadMemShift{Off: ether.HeaderLen})
	require(bpf.LoadIndirect{Off: udp + 2, Size: 2}, dhcpv4.ClientPort)
	require(bpf.LoadIndirect{Off: chaddr, Size: 4}, binary.BigEndian.Uint32(client))
	require(bpf.LoadIndirect{Off: chaddr + 4, Size: 2}, uint32(binary.BigEndian.Uint16(client[4:])))
	return append(filter, bpf.RetConstant{Val: 0xffff})
}
