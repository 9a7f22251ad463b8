// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podevent

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
)

// This file is the only place that reads the words of a message. It serves where there is no data: for a daemon whose host
// program drops the annotations of Events, and for the container runtime. So these words must stay. Don't add to them: add a
// field to Fact instead.

// ParseProblem returns the problem in a line of the form "reason: message", as cniserver.Pods.PodProblems returns it.
func ParseProblem(line string) Problem {
	reason, message, _ := strings.Cut(line, ":")
	return Problem{Reason: reason, Message: strings.TrimPrefix(message, " ")}
}

// quoted matches a string as %q prints it.
var quoted = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)

// withoutQuotedStrings empties the quoted strings of a message. Every version of the controller quotes the text that a
// tenant chooses, such as a network's name, so that text can't imitate the words around it.
func withoutQuotedStrings(message string) string {
	return quoted.ReplaceAllLiteralString(message, `""`)
}

// messageHasWord reports whether a message of the controller has a value, such as an IPv4 address or a NAD key, as a word
// of its own.
func messageHasWord(message, value string) bool {
	return slices.ContainsFunc(strings.Fields(withoutQuotedStrings(message)), func(word string) bool {
		return strings.Trim(word, "().,:;") == value
	})
}

// inUse matches an address, and the namespace, name and NAD key of its holder, in the message of AddressInUse.
var inUse = regexp.MustCompile(`address (\S+) on network "" is in use by pod ([^\s/]+)/(\S+) \(attachment ([^\s)]+)\)`)

func holderInMessage(message string, addr netip.Addr) (Holder, bool) {
	for _, match := range inUse.FindAllStringSubmatch(withoutQuotedStrings(message), -1) {
		if match[1] == addr.String() {
			return Holder{Namespace: match[2], Pod: match[3], Attachment: match[4]}, true
		}
	}
	return Holder{}, false
}

// NetworkInMessage returns the network in an Event of a node daemon that lacks NetworkAnnotation. Its message
// has the name after the word "network".
func NetworkInMessage(message string) string {
	_, rest, _ := strings.Cut(message, "network ")
	name, _, _ := strings.Cut(rest, " ")
	return strings.TrimRight(name, ":;,")
}

// AsVirtualMAC ends the message of a MACAddressInUse problem if the address is granted to the members of a virtual IP.
// Node daemons look for it in an Event without facts.
const AsVirtualMAC = "as a virtual MAC address"

// SaysPluginIsMissing reports whether the problem has the error with which the CNI library tells a container runtime
// that a plugin is not installed.
func (p Problem) SaysPluginIsMissing(pluginType string) bool {
	return strings.Contains(p.Message, fmt.Sprintf("failed to find plugin %q", pluginType))
}
