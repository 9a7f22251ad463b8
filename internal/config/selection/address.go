// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package selection

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
)

// Address is the address that a pod requests. It is zero if any address will do.
type Address struct {
	Addr netip.Addr
	// Prefix is Addr with its prefix length; the zero Prefix if the request has none.
	Prefix netip.Prefix
}

// ipsSource is one place in which an address can be requested: its name for errors, and its value as a JSON list.
type ipsSource struct {
	name  string
	value json.RawMessage
}

// RequestedAddress returns the address that the element requests, or that the runtime passes in one of the three
// ways of CNI's conventions. ipArg is the value of IP in CNI_ARGS. Multus repeats the element's request in both
// runtime and ipArg. Requests that contradict each other are an error.
func (e Element) RequestedAddress(runtime nadconfig.Runtime, ipArg string) (Address, error) {
	argument, err := json.Marshal(strings.FieldsFunc(ipArg, func(r rune) bool { return r == ',' }))
	if err != nil {
		return Address{}, err
	}
	var address Address
	var first ipsSource
	for _, source := range []ipsSource{
		{"field ips", e.fields.Get("ips").Text},
		{"field cni-args.ips", e.fields.Get("cni-args").Object.Get("ips").Text},
		{"runtimeConfig.ips", runtime.IPs},
		{"args.cni.ips", runtime.ArgsIPs},
		{"IP in CNI_ARGS", argument},
	} {
		if isEmpty(source.value) {
			continue
		}
		parsed, err := parseIPs(source.value)
		switch {
		case err != nil:
			return Address{}, fmt.Errorf("%s: invalid value %.200s: %w", source.name, source.value, err)
		case address.contradicts(parsed):
			return Address{}, fmt.Errorf("%s is %.200s, but %s is %.200s", first.name, first.value, source.name, source.value)
		case !address.Addr.IsValid(), !address.Prefix.IsValid() && parsed.Prefix.IsValid():
			address = parsed
			first = source
		}
	}
	return address, nil
}

// contradicts reports whether two requests name different addresses, or different prefix lengths.
func (a Address) contradicts(b Address) bool {
	if a.Prefix.IsValid() && b.Prefix.IsValid() {
		return a.Prefix != b.Prefix
	}
	return a.Addr.IsValid() && a.Addr != b.Addr
}

// parseIPs parses the value of ips, which may list at most one address.
func parseIPs(value json.RawMessage) (Address, error) {
	var texts []string
	if json.Unmarshal(value, &texts) != nil {
		return Address{}, errors.New(`must be a list of strings, such as ["192.0.2.10/24"]`)
	}
	var address Address
	for _, text := range texts {
		var err error
		address, err = parseAddress(text)
		if err != nil {
			return Address{}, err
		}
	}
	if len(texts) > 1 {
		return Address{}, errors.New("an interface gets one IPv4 address: select the network once for each address")
	}
	return address, nil
}

func parseAddress(text string) (Address, error) {
	var a Address
	var err error
	if strings.Contains(text, "/") {
		a.Prefix, err = netip.ParsePrefix(text)
		a.Addr = a.Prefix.Addr()
	} else {
		a.Addr, err = netip.ParseAddr(text)
	}
	switch {
	case err != nil:
		return Address{}, errors.New("must be an IP address with an optional prefix length")
	case a.Addr.Is6():
		return Address{}, errors.New("you can't request an IPv6 address: it comes from SLAAC or DHCPv6, or from a static range")
	case a.Addr.As4()[0] == 0, !a.Addr.IsGlobalUnicast() && !a.Addr.IsLinkLocalUnicast():
		return Address{}, errors.New("must be the address of a host")
	}
	return a, nil
}
