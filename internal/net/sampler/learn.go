// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package sampler

import (
	"context"
	"errors"
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"
	"golang.org/x/time/rate"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

// learningRate is how many frames a second LearnMACs reads after a burst of MACTable.Limit.
const learningRate = 50

// addressInterval is how often LearnMACs notes a host's IP address anew. A host with several would otherwise keep changing it.
const addressInterval = 10 * time.Minute

// MACTable holds the MAC addresses behind a port, as a switch does. They don't age, because nothing floods the frames for a
// quiet host that was forgotten. When room runs short, the hosts that are next to be displaced come into doubt, and any frame
// from one of them moves it to the end of the line.
type MACTable struct {
	Own net.HardwareAddr
	// Learned are the other addresses, in the order in which new ones displace them beyond Limit.
	Learned []string
	Limit   int
	// Doubted are those of Learned that have sent nothing since they came into doubt. The caller should ask them for a frame.
	Doubted []string
	// displaced are the last hosts that were displaced while in doubt, so that their answers may still come.
	displaced []string
	// Addrs has an IP address for those of Learned that have claimed one by ARP or neighbor discovery.
	Addrs map[string]netip.Addr
	// settled are those that have done so in this addressInterval.
	settled []string
	// Ignores reports whether an address is never learned. Keeps reports whether it is never displaced, and stays when it is
	// also seen elsewhere, like that of a bond which sends on two ports.
	Ignores, Keeps func(mac string) bool
}

// afterSent returns the table after the port has used a MAC address.
func (t MACTable) afterSent(mac string) MACTable {
	hw, err := net.ParseMAC(mac)
	isUnicast := err == nil && hw[0]&1 == 0 && [macLen]byte(hw) != [macLen]byte{}
	switch {
	case slices.Contains(t.Doubted, mac):
		t.Doubted = without(t.Doubted, mac)
		t.Learned = append(without(t.Learned, mac), mac)
		return t
	case !isUnicast || mac == t.Own.String() || slices.Contains(t.Learned, mac) || t.Ignores(mac):
		return t
	}
	isLateAnswer := slices.Contains(t.displaced, mac)
	t.displaced = without(t.displaced, mac)
	t = t.withRoom()
	t.Learned = append(slices.Clip(t.Learned), mac)
	if isLateAnswer { // With more hosts than room, questions and answers would otherwise never end.
		return t
	}
	return t.withDoubts()
}

// withRoom returns the table with room for one more address.
func (t MACTable) withRoom() MACTable {
	if len(t.Learned) < t.Limit {
		return t
	}
	next := t.Learned[max(0, slices.IndexFunc(t.Learned, func(mac string) bool { return !t.Keeps(mac) }))]
	if slices.Contains(t.Doubted, next) {
		t.displaced = slices.Concat(t.displaced[max(0, len(t.displaced)+1-t.Limit):], []string{next})
	}
	return t.withoutHost(next)
}

// withDoubts returns the table with so many hosts in doubt that they and the free room make up a quarter of it.
func (t MACTable) withDoubts() MACTable {
	for _, mac := range t.Learned {
		if len(t.Learned)-len(t.Doubted) > t.Limit-t.Limit/4 && !slices.Contains(t.Doubted, mac) && !t.Keeps(mac) {
			t.Doubted = append(slices.Clip(t.Doubted), mac)
		}
	}
	return t
}

// afterClaim returns the table after the port has sent a frame, which may show the IP address of a learned host.
func (t MACTable) afterClaim(s Sample) MACTable {
	isClaim := s.ClaimsSource() && s.ARPSenderMAC == "" && (s.Source.IsGlobalUnicast() || s.Source.IsLinkLocalUnicast())
	if !isClaim || !slices.Contains(t.Learned, s.SourceMAC) || slices.Contains(t.settled, s.SourceMAC) {
		return t
	}
	addrs := maps.Collect(maps.All(t.Addrs))
	addrs[s.SourceMAC] = s.Source
	t.Addrs = addrs
	t.settled = append(slices.Clip(t.settled), s.SourceMAC)
	return t
}

// withoutHost returns the table without a MAC address.
func (t MACTable) withoutHost(mac string) MACTable {
	t.Learned = without(t.Learned, mac)
	t.Doubted = without(t.Doubted, mac)
	t.settled = without(t.settled, mac)
	t.Addrs = maps.Clone(t.Addrs)
	delete(t.Addrs, mac)
	return t
}

// without returns a copy of a list that lacks a MAC address.
func without(macs []string, mac string) []string {
	return slices.DeleteFunc(slices.Clone(macs), func(other string) bool { return other == mac })
}

// afterReceived returns the table after the port has received a frame from a MAC address, which therefore is elsewhere.
func (t MACTable) afterReceived(mac string) MACTable {
	if slices.Contains(t.Learned, mac) && !t.Keeps(mac) {
		return t.withoutHost(mac)
	}
	return t
}

// filter returns the program that accepts the frames which may change the table.
func (t MACTable) filter() program {
	var isDoubted, isSettled, isUnsettled []condition
	for _, text := range t.Learned {
		mac, _ := net.ParseMAC(text) // the table has only valid addresses
		switch {
		case slices.Contains(t.Doubted, text):
			isDoubted = append(isDoubted, hasStoredMAC(mac))
		case slices.Contains(t.settled, text):
			isSettled = append(isSettled, hasStoredMAC(mac))
		default:
			isUnsettled = append(isUnsettled, hasStoredMAC(mac))
		}
	}
	isIPv6 := hasEtherType(unix.ETH_P_IPV6)
	isClaim := []condition{hasEtherType(unix.ETH_P_ARP), slices.Concat(isIPv6, isICMPv6(neighborSolicit)), slices.Concat(isIPv6, isICMPv6(neighborAdvert))}
	acceptOtherSender := unlessAny([]condition{isOutgoing, hasSourceMACAt(arpSenderMAC)}, program{accept})
	return slices.Concat(
		unlessAny([]condition{hasVLAN(untagged)}, program{ignore}),
		ifAny([]condition{hasEtherType(unix.ETH_P_ARP)}, acceptOtherSender),
		hasBytes(sourceMAC, t.Own...).then(ignore),
		storeMAC(sourceMAC),
		ifAny(isDoubted, program{accept}),
		ifAny(isSettled, append(isOutgoing.then(accept), ignore)),
		ifAny(isUnsettled, slices.Concat(isOutgoing.then(accept), ifAny(isClaim, program{accept}), program{ignore})),
		append(isOutgoing.then(ignore), accept),
	)
}

// LearnMACs keeps a port's table up to date until it fails or ctx ends, and calls changed with the table after each change.
// ifname is the node's end of the port. A MAC address that the port only names in ARP counts too, since hosts will send to it.
func LearnMACs(ctx context.Context, ifname string, table MACTable, changed func(MACTable)) error {
	table = table.withDoubts()
	fd, err := ether.OpenPacketSocket(ifname, receiveBuffer, table.filter())
	if err != nil {
		return err
	}
	file := os.NewFile(uintptr(fd), ifname)
	defer file.Close()
	if err := file.SetReadDeadline(time.Now().Add(addressInterval)); err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, func() { _ = file.SetReadDeadline(time.Unix(1, 0)) })
	defer stop()

	changed(table)
	pace := rate.NewLimiter(learningRate, table.Limit)
	for pace.Wait(ctx) == nil {
		before := table
		table, err = table.afterNextFrame(file)
		if errors.Is(err, os.ErrDeadlineExceeded) { // If ctx has ended, the loop's condition notices that.
			table.settled = nil
			err = file.SetReadDeadline(time.Now().Add(addressInterval))
		}
		if err != nil {
			return err
		}
		if slices.Equal(before.Learned, table.Learned) && slices.Equal(before.settled, table.settled) && slices.Equal(before.Doubted, table.Doubted) {
			continue
		}
		if err := ether.AttachFilter(fd, table.filter()); err != nil {
			return err
		}
		changed(table) // The new filter is ready for the answers of the hosts in doubt.
	}
	return ctx.Err()
}

// afterNextFrame waits for a frame on a packet socket, and returns the table after it.
func (t MACTable) afterNextFrame(file *os.File) (MACTable, error) {
	frame := make([]byte, sampleSize)
	n, from, err := receiveFrame(file, frame, nil)
	if errors.Is(err, unix.ENETDOWN) { // the interface may come up again
		return t, nil
	}
	if err != nil || n < ether.HeaderLen {
		return t, err
	}
	s, _ := parse(frame[:n], untagged)
	if link, ok := from.(*unix.SockaddrLinklayer); ok && link.Pkttype == unix.PACKET_OUTGOING {
		return t.afterReceived(s.SourceMAC), nil
	}
	return t.afterSent(s.SourceMAC).afterSent(s.ARPSenderMAC).afterClaim(s), nil
}
