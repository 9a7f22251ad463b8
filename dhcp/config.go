// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ipamoption"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpwire"
)

// Config describes the client that asks for a lease.
type Config struct {
	// HardwareAddr is the client's Ethernet address. It is also the source of
	// all frames, so it should be the interface's. Required.
	HardwareAddr net.HardwareAddr
	// ClientID is option 61, including its type byte. nil stands for 0x01 and
	// HardwareAddr (RFC 2132, 9.14). An empty one is not sent: servers then know the client
	// by HardwareAddr, and many of them find a lease by that alone.
	ClientID []byte
	// HostName is option 12, under which servers register the lease. Optional.
	HostName string
	// Fallback is a second identity under which servers may know the client. It is used if servers make an offer only
	// to the fallback, or if they grant RequestedAddr only to the fallback. The Lease says which identity was used.
	// Optional, and only for DHCPv4 leases that no Keeper renews.
	Fallback *Identity
	// RequestedAddr is the address to ask for (option 50), such as one that the
	// client had before. The server may give another one. Optional.
	RequestedAddr netip.Addr
	// RequiredAddr is the only address that the client takes, also after it has lost a lease. It overrides
	// RequestedAddr. If servers offer only others, the error is an *OtherAddressError. Optional, and only for DHCPv4.
	RequiredAddr netip.Addr
	// Options are further options to send, by code. They can't include options
	// that the protocol itself uses, or that have a field here.
	Options map[uint8][]byte
	// Request is the parameter request list (option 55). nil stands for
	// DefaultRequest. An empty list is not sent (RFC 2132, 9.8).
	Request []uint8
	// Selected, if set, is called with each offer before it is requested. So the lease can be released even if the
	// process ends before the server answers. An error ends the Acquire. It is also called with a lease that a server
	// grants in place of RequiredAddr.
	Selected func(offer Lease) error
	// Probe makes the client ask by ARP whether another host uses the address before accepting it, and decline the
	// lease if so (RFC 2131, 4.4.1; RFC 5227). This takes half a second. OVN drops these ARP requests on a port whose
	// port security is restricted to an address.
	Probe bool

	// IPv6 makes the client of a Keeper ask for an IPv6 address (RFC 8415). ClientID
	// is then its DUID; nil stands for a DUID made from HardwareAddr. The address is
	// always probed. HostName, Options, Request, Probe and Unicast have no effect.
	IPv6 bool

	// Unicast lets servers answer the first transmission of each message by unicast, so that the other hosts of the
	// network don't receive the answer (RFC 2131, 4.1). That answer is lost if something drops frames to a new address,
	// such as OVN's port security while it still has the old one. So retransmissions ask for a broadcast, as all messages do
	// without Unicast.
	Unicast bool

	// OVNRelay says that an OVN router relays the client's broadcasts to the server (DHCP_Relay). OVN relays only
	// messages from 0.0.0.0, so a Keeper rebinds from that address. Before a RELEASE, the Keeper sends a DHCPINFORM to
	// check that the server can be reached. OVNRelay has no effect on DHCPv6.
	OVNRelay bool

	// Lenient makes the client accept what the CNI dhcp daemon accepts: any HostName of up to
	// 255 bytes, and a lease without a lease time, which then lasts an hour.
	Lenient bool
}

// Check returns an error if c can't be sent or would break the protocol. Acquire calls it too.
func (c Config) Check() error {
	if len(c.HardwareAddr) != 6 || c.HardwareAddr[0]&1 != 0 {
		return fmt.Errorf("hardware address %q is not a unicast Ethernet address", c.HardwareAddr)
	}
	if n := len(c.ClientID); n == 1 || n > 255 {
		return fmt.Errorf("client id has %d bytes, not 2 to 255", n)
	}
	if c.HostName != "" && !c.hasValidHostName() {
		return fmt.Errorf("host name %q is not a domain name", c.HostName)
	}
	if a := c.RequestedAddr; a.IsValid() && (c.IPv6 && !isHost6(a) || !c.IPv6 && !IsHost(a)) {
		return fmt.Errorf("requested address %s is not a host address of the right IP version", a)
	}
	if a := c.RequiredAddr; a.IsValid() && (c.IPv6 || !IsHost(a)) {
		return fmt.Errorf("required address %s is not a host address for DHCPv4", a)
	}
	if len(c.Request) > 255 {
		return errors.New("more than 255 options requested")
	}
	for code, value := range c.Options {
		switch code {
		case dhcpv4.OptionPad.Code(), dhcpv4.OptionEnd.Code(), dhcpv4.OptionOptionOverload.Code(),
			dhcpv4.OptionDHCPMessageType.Code(), dhcpv4.OptionServerIdentifier.Code(), dhcpv4.OptionRequestedIPAddress.Code(),
			dhcpv4.OptionParameterRequestList.Code(), dhcpv4.OptionHostName.Code(), dhcpv4.OptionClientIdentifier.Code():
			return fmt.Errorf("option %d can't be provided: the client sets it itself", code)
		}
		if len(value) > 255 {
			return fmt.Errorf("option %d has %d bytes, more than 255", code, len(value))
		}
	}
	if c.Fallback != nil {
		if err := c.withFallbackIdentity().Check(); err != nil {
			return fmt.Errorf("fallback: %w", err)
		}
	}
	return nil
}

// Configure sets the options to send and to request, as the ipam object of a CNI network configuration
// says. args are the call's CNI_ARGS. An option that is provided without a value is not sent.
func (c *Config) Configure(provide []ipamoption.Provide, request []ipamoption.Request, args map[string]string) error {
	if ipamoption.SendsFQDN(provide, args) {
		c.HostName = "" // the option replaces the default host name (RFC 4702, 3.1)
	}
	for i, p := range provide {
		code, err := ipamoption.Code(p.Option)
		if err != nil {
			return fmt.Errorf("ipam.provide[%d]: option %q: %w", i, p.Option, err)
		}
		p = p.In(args)
		value, err := p.Bytes()
		if err != nil {
			return fmt.Errorf("ipam.provide[%d]: option %q: %w", i, p.Option, err)
		}
		switch {
		case len(value) == 0:
		case code == dhcpv4.OptionHostName.Code():
			c.HostName = string(value)
		case code == dhcpv4.OptionClientIdentifier.Code():
			if len(p.Value) == 1 {
				// A client identifier has at least two bytes. Type 0 means no hardware address (RFC 2132, 9.14).
				value = append([]byte{0}, value...)
			}
			c.ClientID = value
		default:
			if c.Options == nil {
				c.Options = map[uint8][]byte{}
			}
			c.Options[code] = value
		}
	}
	c.Request = DefaultRequest()
	if slices.ContainsFunc(request, func(r ipamoption.Request) bool { return r.SkipDefault }) {
		c.Request = []uint8{}
	}
	for i, r := range request {
		if r.Option == "" {
			continue
		}
		code, err := ipamoption.Code(r.Option)
		if err != nil {
			return fmt.Errorf("ipam.request[%d]: option %q: %w", i, r.Option, err)
		}
		if !slices.Contains(c.Request, code) {
			c.Request = append(c.Request, code)
		}
	}
	return nil
}

// withDefaults returns c with its nil fields replaced by their defaults.
func (c Config) withDefaults() Config {
	if c.ClientID == nil && c.IPv6 {
		c.ClientID = dhcpwire.DefaultDUID(c.HardwareAddr)
	}
	if c.ClientID == nil {
		c.ClientID = dhcpwire.DefaultClientID(c.HardwareAddr)
	}
	if c.Request == nil {
		c.Request = DefaultRequest()
	}
	return c
}

// DefaultRequest returns the parameter request list of a client that does not
// set its own: the options for all fields of a Lease, except NTP.
func DefaultRequest() []uint8 {
	// RFC 3442: the classless routes come before the options that they replace.
	return []uint8{
		dhcpv4.OptionSubnetMask.Code(), dhcpv4.OptionClasslessStaticRoute.Code(), optionClasslessRoutesMS.Code(),
		dhcpv4.OptionRouter.Code(), dhcpv4.OptionStaticRoutingTable.Code(), dhcpv4.OptionDomainNameServer.Code(),
		dhcpv4.OptionDomainName.Code(), dhcpv4.OptionDNSDomainSearchList.Code(), dhcpv4.OptionInterfaceMTU.Code(),
		dhcpv4.OptionRenewTimeValue.Code(), dhcpv4.OptionRebindingTimeValue.Code(),
	}
}

// hasValidHostName reports whether the client may send its HostName.
func (c Config) hasValidHostName() bool {
	return isValidDomainName(c.HostName) || c.Lenient && len(c.HostName) <= 255
}

// defaultLeaseTime returns the duration to assume if a server sends no lease time, or 0 if the client discards such a
// reply.
func (c Config) defaultLeaseTime() time.Duration {
	if c.Lenient {
		return time.Hour
	}
	return 0
}
