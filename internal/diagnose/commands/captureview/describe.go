// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package captureview runs "capture" on the nodes, and turns their frames into lines of text and files for Wireshark.
package captureview

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/gopacket/gopacket/layers"
	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/insomniacslk/dhcp/dhcpv6"
	"github.com/insomniacslk/dhcp/iana"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/capture"
)

// Describe returns one short, printable line about a frame, whatever that holds.
func Describe(frame capture.Frame) string {
	if len(frame.Data) < 14 {
		return fmt.Sprintf("malformed frame, length %d", frame.Length)
	}
	h := capture.ReadHeaders(frame.Data)
	text := fmt.Sprintf("%s > %s ", h.Source, h.Destination)
	if h.VLAN != 0 {
		text += fmt.Sprintf("vlan %d ", h.VLAN)
	}
	switch h.Kind {
	case capture.ARP:
		text += describeARP(h)
	case capture.DHCP:
		text += describeDHCP(h)
	case capture.DHCPv6:
		text += describeDHCPv6(h)
	case capture.NeighborDiscovery:
		text += describeDiscovery(h)
	default:
		text += fmt.Sprintf("%s, length %d", describeOther(h), frame.Length)
	}
	return plaintext.Line(text)
}

func describeARP(h capture.Headers) string {
	switch {
	case !h.From.IsValid():
		return "malformed ARP"
	case h.EtherType == capture.TypeRARP:
		return fmt.Sprintf("RARP for %s", h.TargetMAC)
	case h.Operation == layers.ARPReply:
		return fmt.Sprintf("ARP reply: %s is at %s", h.From, h.SenderMAC)
	case h.Operation != layers.ARPRequest:
		return fmt.Sprintf("ARP operation %d", h.Operation)
	case h.From.IsUnspecified():
		return fmt.Sprintf("ARP probe for %s", h.To)
	case h.From == h.To:
		return fmt.Sprintf("ARP announcement: %s is at %s", h.From, h.SenderMAC)
	}
	return fmt.Sprintf("ARP request for %s from %s", h.To, h.From)
}

func describeDiscovery(h capture.Headers) string {
	switch {
	case h.Operation == capture.RouterSolicitation:
		return fmt.Sprintf("router solicitation from %s", h.From)
	case h.Operation == capture.RouterAdvertisement && len(h.Payload) >= 16:
		return describeRouterAdvertisement(h)
	case !h.Target.IsValid():
		return "malformed neighbor discovery"
	case h.Operation == capture.Redirect:
		return fmt.Sprintf("redirect to %s from %s", h.Target, h.From)
	case h.Operation == capture.NeighborAdvertisement:
		return fmt.Sprintf("neighbor advertisement for %s", h.Target)
	case h.From.IsUnspecified():
		return fmt.Sprintf("duplicate address detection for %s", h.Target)
	}
	return fmt.Sprintf("neighbor solicitation for %s from %s", h.Target, h.From)
}

// describeRouterAdvertisement shows what decides how a host gets its address (RFC 4861, sections 4.2 and 4.6.2).
func describeRouterAdvertisement(h capture.Headers) string {
	const managed, otherConfig, autonomous = 0x80, 0x40, 0x40
	text := fmt.Sprintf("router advertisement from %s, lifetime %ds", h.From, binary.BigEndian.Uint16(h.Payload[6:]))
	if h.Payload[5]&managed != 0 {
		text += ", managed"
	}
	if h.Payload[5]&otherConfig != 0 {
		text += ", other configuration"
	}
	for options := h.Payload[16:]; len(options) >= 8; {
		length := 8 * int(options[1])
		if length == 0 || length > len(options) {
			return text + ", malformed option"
		}
		if layers.ICMPv6Opt(options[0]) == layers.ICMPv6OptPrefixInfo && length == 32 {
			text += fmt.Sprintf(", prefix %s/%d", netip.AddrFrom16([16]byte(options[16:])), options[2])
			if options[3]&autonomous != 0 {
				text += " for SLAAC"
			}
		}
		options = options[length:]
	}
	return text
}

func describeOther(h capture.Headers) string {
	if !h.From.IsValid() {
		return fmt.Sprintf("EtherType 0x%04x", h.EtherType)
	}
	hosts := fmt.Sprintf("%s > %s", h.From, h.To)
	ports := fmt.Sprintf("%s > %s", netip.AddrPortFrom(h.From, h.FromPort), netip.AddrPortFrom(h.To, h.ToPort))
	switch {
	case h.IsLaterFragment:
		return "IP fragment " + hosts
	case h.Protocol == capture.ProtocolUDP && h.ToPort != 0:
		return "UDP " + ports
	case h.Protocol == capture.ProtocolTCP && len(h.Payload) >= 20:
		return fmt.Sprintf("TCP %s [%s]", ports, tcpFlags(h.Payload[13]))
	case h.Protocol == capture.ProtocolICMP && len(h.Payload) >= 2:
		return fmt.Sprintf("ICMP %s %s", hosts, layers.CreateICMPv4TypeCode(h.Payload[0], h.Payload[1]))
	case h.Protocol == capture.ProtocolICMPv6 && len(h.Payload) >= 2:
		return fmt.Sprintf("ICMPv6 %s %s", hosts, layers.CreateICMPv6TypeCode(h.Payload[0], h.Payload[1]))
	}
	return fmt.Sprintf("IP %s, protocol %d", hosts, h.Protocol)
}

func tcpFlags(bits byte) string {
	var set []string
	for i, name := range []string{"FIN", "SYN", "RST", "PSH", "ACK", "URG"} {
		if bits&(1<<i) != 0 {
			set = append(set, name)
		}
	}
	return strings.Join(set, ",")
}

// maxMessage limits the length of a server's own text.
const maxMessage = 80

func describeDHCP(h capture.Headers) string {
	// The library demands the option End, which some servers leave out.
	m, err := dhcpv4.FromBytes(slices.Concat(h.Payload, []byte{dhcpv4.OptionEnd.Code()}))
	if err != nil {
		return fmt.Sprintf("DHCP from %s that can't be decoded, xid 0x%08x", h.From, h.Exchange.ID)
	}
	text := "BOOTP"
	if m.MessageType() != dhcpv4.MessageTypeNone {
		text = "DHCP " + m.MessageType().String()
	}
	addrs := []net.IP{m.YourIPAddr, m.RequestedIPAddress(), m.ClientIPAddr}
	if i := slices.IndexFunc(addrs, isSet); i >= 0 {
		text += " " + addrs[i].String()
	}
	text += fmt.Sprintf(", xid 0x%08x", h.Exchange.ID)
	if client := h.Exchange.Client; client != h.Source && client != h.Destination {
		text += ", client " + client.String()
	}
	if isSet(m.ServerIdentifier()) {
		text += ", server " + m.ServerIdentifier().String()
	}
	if isSet(m.GatewayIPAddr) {
		text += ", relay " + m.GatewayIPAddr.String()
	}
	if lease := m.IPAddressLeaseTime(0); lease != 0 {
		text += ", lease " + lease.String()
	}
	return text + quoteMessage(m.Message())
}

func isSet(ip net.IP) bool { return ip != nil && !ip.IsUnspecified() }

// quoteMessage keeps a sender's text from passing for a part of the description.
func quoteMessage(message string) string {
	if message == "" {
		return ""
	}
	return fmt.Sprintf(", message %q", plaintext.Shorten(message, maxMessage))
}

func describeDHCPv6(h capture.Headers) string {
	decoded, err := dhcpv6.FromBytes(h.Payload)
	if err != nil {
		return fmt.Sprintf("DHCPv6 from %s that can't be decoded", h.From)
	}
	text := "DHCPv6 " + decoded.Type().String()
	m, ok := decoded.(*dhcpv6.Message)
	if !ok {
		return text // It is a message between a relay and a server.
	}
	status := describeStatus(m.Options.Status())
	if association := m.Options.OneIANA(); association != nil {
		for _, addr := range association.Options.Addresses() {
			text += " " + addr.IPv6Addr.String()
		}
		status += describeStatus(association.Options.Status())
	}
	return fmt.Sprintf("%s, xid %s%s", text, m.TransactionID, status)
}

func describeStatus(status *dhcpv6.OptStatusCode) string {
	if status == nil || status.StatusCode == iana.StatusSuccess {
		return ""
	}
	return ", status " + status.StatusCode.String() + quoteMessage(status.StatusMessage)
}
