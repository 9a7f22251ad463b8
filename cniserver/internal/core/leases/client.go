// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"encoding/binary"
	"fmt"
	"maps"
	"net"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// ClientConfig returns the DHCP client of an attachment. By default the client
// identifier is 0x01 and the MAC address, and package hostname decides the
// host name. For a virtual machine, the guest's own client likely sends the same. The network's
// ipam.provide can change both and add options; an argument in CNI_ARGS takes precedence
// over a configured value. ipam.request adds to the requested options, or replaces them.
func ClientConfig(a *state.Add) (dhcp.Config, error) {
	cfg, err := NewClientConfig(a.HWAddr, a.HostName, ResolveIPAM(a.Conf.DHCP, a.Args))
	return adaptToSegment(a.Attachment, cfg), err
}

const (
	// optionMaxMessage is the size of the largest reply, with its IP header (RFC 2132, 9.10).
	optionMaxMessage = 57
	// leastMaxMessage is the minimum value of that option, and usualMaxMessage is what the client sends by default.
	leastMaxMessage, usualMaxMessage = 576, 1400
)

// adaptToSegment adapts a DHCP client's configuration to an overlay, where OVN relays DHCP. It limits the size of
// replies, because OVN relays no fragments, and the server can't know the overlay's MTU.
func adaptToSegment(a state.Attachment, cfg dhcp.Config) dhcp.Config {
	if !a.Segment().IsRouted() {
		return cfg
	}
	cfg.OVNRelay = true
	if a.MTU < usualMaxMessage {
		options := map[uint8][]byte{optionMaxMessage: binary.BigEndian.AppendUint16(nil, uint16(max(a.MTU, leastMaxMessage)))}
		maps.Copy(options, cfg.Options)
		cfg.Options = options
	}
	return cfg
}

// ResolveIPAM returns a network's ipam object for one attachment, with the call's arguments filled in. It returns nil
// if the object says nothing about the client or its lease.
func ResolveIPAM(ipam podnet.IPAM, args map[string]string) *podnet.IPAM {
	if len(ipam.Provide) == 0 && len(ipam.Request) == 0 && ipam.Release == "" {
		return nil
	}
	out := &podnet.IPAM{Type: ipam.Type, Request: ipam.Request, Release: ipam.Release}
	for _, p := range ipam.Provide {
		out.Provide = append(out.Provide, p.In(args))
	}
	return out
}

// NewClientConfig returns the DHCP client with a MAC address, a host name,
// and the settings of an ipam object from ResolveIPAM, which can be nil.
func NewClientConfig(mac net.HardwareAddr, hostName string, ipam *podnet.IPAM) (dhcp.Config, error) {
	cfg := dhcp.Config{HardwareAddr: mac, HostName: hostName}
	if ipam == nil {
		ipam = &podnet.IPAM{}
	}
	if err := cfg.Configure(ipam.Provide, ipam.Request, nil); err != nil {
		return cfg, err
	}
	if err := cfg.Check(); err != nil {
		return cfg, fmt.Errorf("ipam.provide: %w", err)
	}
	return cfg, nil
}
