// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package ipamoption has the DHCP options in the ipam object of a CNI network configuration. Their
// names and fields are those of the CNI plugin dhcp, with the additions Hex and FQDN.
package ipamoption

import (
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// Provide is an option that the client sends. If the call's CNI_ARGS have the key FromArg, its value
// is used, else the literal one, as text or in hexadecimal. An option without a value is not sent.
type Provide struct {
	Option string `json:"option"`
	Value  string `json:"value,omitempty"`
	// Hex has any bytes, with or without colons between them. It can't be combined with Value.
	Hex     string `json:"hex,omitempty"`
	FromArg string `json:"fromArg,omitempty"`
}

// In returns the option for a call with these CNI_ARGS.
func (p Provide) In(args map[string]string) Provide {
	if arg, ok := args[p.FromArg]; ok {
		p.Value, p.Hex = arg, ""
	}
	p.FromArg = ""
	return p
}

// Bytes returns the literal value as it is sent.
func (p Provide) Bytes() ([]byte, error) {
	if p.Option == FQDN && p.Value != "" && p.Hex == "" {
		return encodeFQDN(p.Value)
	}
	if p.Hex == "" {
		return []byte(p.Value), nil
	}
	b, err := hex.DecodeString(strings.ReplaceAll(p.Hex, ":", ""))
	switch {
	case err != nil:
		return nil, fmt.Errorf("hex: %q: must be bytes in hexadecimal, such as 00:01:af", p.Hex)
	case p.Value != "":
		return nil, errors.New("value and hex can't both be given")
	}
	return b, nil
}

// Request is an option that the client asks for in its parameter request list. SkipDefault leaves
// out the options that it would ask for anyway.
type Request struct {
	Option      string `json:"option,omitempty"`
	SkipDefault bool   `json:"skipDefault,omitempty"`
}

var codes = map[string]uint8{
	"subnet-mask":             1,
	"routers":                 3,
	"host-name":               12,
	"vendor-class-identifier": 60,
	"dhcp-client-identifier":  61,
	"user-class":              77,
	FQDN:                      codeFQDN,
}

// Code returns the code of an option that is given by its name, or by its number (1 to 254).
func Code(nameOrNumber string) (uint8, error) {
	if code, ok := codes[nameOrNumber]; ok {
		return code, nil
	}
	n, err := strconv.ParseUint(nameOrNumber, 10, 8)
	if err != nil || n == 0 || n == 255 {
		return 0, errors.New("not the name or the number (1 to 254) of a DHCP option")
	}
	return uint8(n), nil
}
