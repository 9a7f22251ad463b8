// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package dhcpidentity keeps the options by which a DHCP server recognizes, classifies and names a client, so that the
// node can repeat them when it asks for a guest's lease.
package dhcpidentity

import (
	"encoding/hex"
	"maps"
	"math"
	"slices"
)

// The options of an identity.
const (
	ClientID = 61
	HostName = 12

	fqdn                   = 81
	leaseTime              = 51
	vendorClass            = 60
	userClass              = 77
	vendorIdentifyingClass = 124
)

const (
	end = 255
	// maxSize is the limit for an identity, in bytes. Its request then fits into one frame on any network.
	maxSize = 768
)

// codes lists the options in the order of their importance. Those of relay agents must never be among them, because the
// node's requests don't pass the filters of the guest's port.
var codes = []uint8{ClientID, HostName, fqdn, leaseTime, vendorClass, userClass, vendorIdentifyingClass}

// Encode returns the identity in a request's options, as a field of options in hexadecimal. It is never empty.
func Encode(options map[uint8][]byte) string {
	var field []byte
	for _, code := range codes {
		value := options[code]
		if isValid(code, value) && len(field)+2+len(value) < maxSize {
			field = append(field, code, byte(len(value)))
			field = append(field, value...)
		}
	}
	return hex.EncodeToString(append(field, end))
}

// Decode is the reverse of Encode. The text is untrusted, so it leaves out whatever Encode would not have written.
func Decode(text string) map[uint8][]byte {
	field, _ := hex.DecodeString(text[:min(len(text), 2*maxSize)]) // It returns the part before an error.
	options := map[uint8][]byte{}
	for len(field) >= 2 && len(field) >= 2+int(field[1]) {
		code := field[0]
		value := field[2:][:field[1]]
		if isValid(code, value) {
			options[code] = value
		}
		field = field[2+len(value):]
	}
	return options
}

// Classes returns the options of an identity by which a server may choose a pool.
func Classes(text string) map[uint8][]byte {
	options := Decode(text)
	maps.DeleteFunc(options, func(code uint8, _ []byte) bool {
		return code != vendorClass && code != userClass && code != vendorIdentifyingClass
	})
	return options
}

func isValid(code uint8, value []byte) bool {
	if code == ClientID && len(value) < 2 {
		return false
	}
	return slices.Contains(codes, code) && len(value) > 0 && len(value) <= math.MaxUint8
}
