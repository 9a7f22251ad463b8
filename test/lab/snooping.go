// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"encoding/binary"
	"net"
	"slices"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"golang.org/x/sys/unix"
)

// PortCounters describe what a node has sent to a PolicedPort.
type PortCounters struct {
	// PeakARP, PeakDHCP and PeakBoth are the most frames within one second.
	PeakARP, PeakDHCP, PeakBoth int
	// DroppedARP counts ARP frames whose sender has no binding. Probes from 0.0.0.0 never have one.
	DroppedARP int
	// Releases counts RELEASE messages, and AfterRelease the ARP and DHCP frames from a released address.
	Releases, AfterRelease int
	// ShutDown means that the limit was reached. The port then goes on counting, but forwards nothing.
	ShutDown bool
}

// snooping decides which frames pass a PolicedPort.
type snooping struct {
	PortCounters
	limit           int
	arp, dhcp, both lastSecond
	bindings        map[string]string // IP address to MAC address
	released        map[string]bool   // by IP address
	clients         map[string]bool   // the MAC addresses that have sent DHCP on this port
}

func newSnooping(limit int) snooping {
	return snooping{limit: limit, bindings: map[string]string{}, released: map[string]bool{}, clients: map[string]bool{}}
}

func (s *snooping) fromNode(at time.Time, frame []byte) (pass bool) {
	if len(frame) >= 42 && binary.BigEndian.Uint16(frame[12:]) == unix.ETH_P_ARP {
		sender := net.IP(frame[28:32]).String()
		s.PeakARP = max(s.PeakARP, s.arp.add(at))
		s.count(at, sender)
		if s.bindings[sender] != net.HardwareAddr(frame[22:28]).String() {
			s.DroppedARP++
			return false
		}
	}
	if m := snoop(frame, dhcpv4.ServerPort); m != nil {
		sender := net.IP(frame[26:30]).String()
		s.clients[m.ClientHWAddr.String()] = true
		s.PeakDHCP = max(s.PeakDHCP, s.dhcp.add(at))
		s.count(at, sender)
		if m.MessageType() == dhcpv4.MessageTypeRelease {
			s.Releases++
			s.released[sender] = true
			delete(s.bindings, sender)
		}
	}
	return !s.ShutDown
}

func (s *snooping) count(at time.Time, sender string) {
	s.PeakBoth = max(s.PeakBoth, s.both.add(at))
	s.ShutDown = max(s.PeakARP, s.PeakDHCP) >= s.limit
	if s.released[sender] {
		s.AfterRelease++
	}
}

func (s *snooping) toNode(frame []byte) (pass bool) {
	m := snoop(frame, dhcpv4.ClientPort)
	if m != nil && m.MessageType() == dhcpv4.MessageTypeAck && s.clients[m.ClientHWAddr.String()] {
		s.bindings[m.YourIPAddr.String()] = m.ClientHWAddr.String()
		delete(s.released, m.YourIPAddr.String())
	}
	return !s.ShutDown
}

// snoop returns the DHCP message in a frame to a UDP port; nil if there is none.
func snoop(frame []byte, port uint16) *dhcpv4.DHCPv4 {
	isUDP := len(frame) > 42 && binary.BigEndian.Uint16(frame[12:]) == unix.ETH_P_IP && frame[23] == unix.IPPROTO_UDP
	if !isUDP || binary.BigEndian.Uint16(frame[36:]) != port {
		return nil
	}
	m, _ := dhcpv4.FromBytes(frame[42:])
	return m
}

// lastSecond has the times of the last second's frames.
type lastSecond []time.Time

func (l *lastSecond) add(at time.Time) int {
	*l = slices.DeleteFunc(append(*l, at), func(t time.Time) bool { return at.Sub(t) >= time.Second })
	return len(*l)
}
