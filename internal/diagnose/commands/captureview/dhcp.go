// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package captureview

import (
	"fmt"
	"net"
	"slices"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/insomniacslk/dhcp/dhcpv6"
	"github.com/insomniacslk/dhcp/iana"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/capture"
)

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
