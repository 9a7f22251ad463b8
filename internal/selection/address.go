// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package selection

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"strings"
)

// Address is the address that a pod requests. It is zero if any address will do.
type Address struct {
	Addr netip.Addr
	// Prefix is Addr with its prefix length; the zero Prefix if the request has none.
	Prefix netip.Prefix
}

// RequestedAddress returns the address that an element requests, or that the runtime passes in one of the three
// ways of CNI's conventions. config is the plugin's configuration, and ipArg is IP in CNI_ARGS. Multus repeats
// the element's request in both. Requests that contradict each other are an error.
func RequestedAddress(e Element, config []byte, ipArg string) (Address, error) {
	argument, err := json.Marshal(strings.FieldsFunc(ipArg, func(r rune) bool { return r == ',' }))
	if err != nil {
		return Address{}, err
	}
	var address Address
	var first field
	for _, source := range []field{
		{"field ips", e.get("ips")},
		{"field cni-args.ips", lookup(e.get("cni-args"), "ips")},
		{"runtimeConfig.ips", lookup(config, "runtimeConfig", "ips")},
		{"args.cni.ips", lookup(config, "args", "cni", "ips")},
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

func (a Address) contradicts(b Address) bool {
	if a.Prefix.IsValid() && b.Prefix.IsValid() {
		return a.Prefix != b.Prefix
	}
	return a.Addr.IsValid() && a.Addr != b.Addr
}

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
