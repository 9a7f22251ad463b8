// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package podevent defines what programs may read from the Events on a pod, besides their reasons. The wording
// of a message is for people, and differs between versions.
package podevent

import (
	"slices"
	"strings"
)

// NetworkAnnotation is the annotation in which an Event of the node daemon names its network.
const NetworkAnnotation = "ovn-dhcp-ipam/network"

// Mentions reports whether a message has a value, such as an IPv4 address or a NAD key, as a word of its own.
//
// The controller reports all problems of a pod that have one reason in one message. Every version names the
// addresses and attachments concerned without quotes. A quoted word doesn't count: it may be a network's name,
// which a tenant chooses.
func Mentions(message, value string) bool {
	return slices.ContainsFunc(strings.Fields(message), func(word string) bool {
		return strings.Trim(word, "().,:;") == value
	})
}
