// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ipamoption

import (
	"fmt"
	"strings"
)

// FQDN is the name of the Client FQDN option (RFC 4702). Under this name, its value is a domain name, which is encoded
// for sending. Under its number, the value is sent as it is, like that of any option.
const FQDN = "fqdn"

const (
	codeFQDN = 81
	// fqdnFlags asks the server to update the A record (S), and says that the name is in DNS wire format (E).
	fqdnFlags = 0x01 | 0x04
	// reservedFQDNFlags must be zero. Every printable character has one of them.
	reservedFQDNFlags = 0xf0
	// maxFQDN is the length of the longest name that fits into one option.
	maxFQDN  = 250
	maxLabel = 63
)

// encodeFQDN returns the option for a name. A name without a dot is sent as a partial one, which the server completes.
func encodeFQDN(name string) ([]byte, error) {
	labels := strings.TrimSuffix(name, ".")
	if len(labels) > maxFQDN {
		return nil, fmt.Errorf("domain name %q has more than %d characters", name, maxFQDN)
	}
	option := []byte{fqdnFlags, 0, 0}
	for label := range strings.SplitSeq(labels, ".") {
		if !isLabel(label) {
			return nil, fmt.Errorf("%q is not a domain name: each label must have 1 to %d letters, digits or inner hyphens", name, maxLabel)
		}
		option = append(option, byte(len(label)))
		option = append(option, label...)
	}
	if strings.Contains(name, ".") {
		option = append(option, 0)
	}
	return option, nil
}

func isLabel(label string) bool {
	const allowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-"
	if label == "" || len(label) > maxLabel {
		return false
	}
	return strings.Trim(label, allowed) == "" && strings.Trim(label, "-") == label
}

// SendsFQDN reports whether the option FQDN has a value in a call with these CNI_ARGS.
func SendsFQDN(provide []Provide, args map[string]string) bool {
	for _, p := range provide {
		p = p.In(args)
		if p.Option == FQDN && (p.Value != "" || p.Hex != "") {
			return true
		}
	}
	return false
}

// ReplacesHostName reports whether the options name the client in a call with these CNI_ARGS, so that it doesn't send its
// default host name.
func ReplacesHostName(provide []Provide, args map[string]string) bool {
	for _, p := range provide {
		p = p.In(args)
		if code, err := Code(p.Option); err == nil && code == codes["host-name"] && (p.Value != "" || p.Hex != "") {
			return true
		}
	}
	return SendsFQDN(provide, args)
}

// Warning describes an option that is valid, but that servers will misread. It returns "" if there is none.
func Warning(provide []Provide) string {
	for i, p := range provide {
		code, err := Code(p.Option)
		if err != nil || code != codeFQDN || p.Option == FQDN {
			continue
		}
		if p.FromArg != "" || p.Value != "" && p.Value[0]&reservedFQDNFlags != 0 {
			return fmt.Sprintf("ipam.provide[%d]: option %d is sent as plain text, so servers cut off its first three characters or ignore it: use the option %q",
				i, codeFQDN, FQDN)
		}
	}
	return ""
}
