// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podevent

import (
	"encoding/json"
	"net/netip"
	"slices"
	"strings"
)

// Fact says in machine-readable form which attachment and address one problem of a pod is about. The controller reports
// all problems of a pod that have the same reason in one Event, so an Event can have several facts. The pod's
// annotation has the same facts, so they are stored data: new fields must be optional. AddressInUse, MACAddressInUse,
// DHCPClientIDInUse, NoNodeSubnet and PortNotBound have them. An Event of the node daemon has one, with the attachment and, if it is
// about a station, that station's MAC address.
type Fact struct {
	// Attachment is the NAD key of the pod's attachment.
	Attachment string `json:"attachment"`
	// Address, MAC or ClientID is what the pod may not use. ClientID is a DHCP client identifier in hexadecimal.
	Address  netip.Addr `json:"address,omitzero"`
	MAC      string     `json:"mac,omitempty"`
	ClientID string     `json:"client_id,omitempty"`
	// Node is the pod's node, if the attachment can have no port there.
	Node string `json:"node,omitempty"`
	// Holder is the attachment that has what the pod may not use. It is the zero value if that is no pod's, but for example a node's.
	Holder Holder `json:"holder,omitzero"`
}

// IsRejection reports whether the fact names something that the attachment may not use. An ADD may be waiting for it.
func (f Fact) IsRejection() bool {
	return f.Address.IsValid() || f.MAC != "" || f.ClientID != "" || f.Node != ""
}

// Rejects reports whether the fact is about the address, the MAC address, the client identifier or the node in wanted.
func (f Fact) Rejects(wanted Fact) bool {
	return f.Address.IsValid() && f.Address == wanted.Address ||
		f.MAC != "" && f.MAC == wanted.MAC ||
		f.Node != "" && f.Node == wanted.Node ||
		f.ClientID != "" && strings.EqualFold(f.ClientID, wanted.ClientID)
}

// Holder identifies the attachment of another pod that has an address.
type Holder struct {
	Namespace string `json:"namespace"`
	Pod       string `json:"pod"`
	// Attachment is the NAD key.
	Attachment string `json:"attachment"`
}

// maxFacts limits the size of an Event. Its message has room for far fewer problems.
const maxFacts = 32

// Annotations returns the annotations of an Event with these machine-readable details, or nil if there are none.
func Annotations(facts []Fact) map[string]string {
	if len(facts) == 0 {
		return nil
	}
	value, _ := json.Marshal(facts[:min(len(facts), maxFacts)]) // strings and addresses can always be encoded
	return map[string]string{FactsAnnotation: string(value)}
}

// Problem is what one Event reports. If it has machine-readable details in Facts, its methods ignore the message.
type Problem struct {
	Reason  string
	Message string
	// Facts is the value of the Event's FactsAnnotation. It is empty if the Event has passed through
	// a program that embeds a daemon and drops annotations.
	Facts string
}

// NewProblem returns the problem that an Event with these fields reports.
func NewProblem(reason, message string, annotations map[string]string) Problem {
	return Problem{Reason: reason, Message: message, Facts: annotations[FactsAnnotation]}
}

// String returns the problem as "reason: message".
func (p Problem) String() string { return p.Reason + ": " + p.Message }

// Lines returns each problem as "reason: message".
func Lines(problems []Problem) []string {
	var lines []string
	for _, p := range problems {
		lines = append(lines, p.String())
	}
	return lines
}

// IsAboutAttachment reports whether the problem concerns the pod's attachment with this NAD key.
func (p Problem) IsAboutAttachment(nadKey string) bool {
	facts, ok := p.decodeFacts()
	if !ok {
		return messageHasWord(p.Message, nadKey)
	}
	return slices.ContainsFunc(facts, func(f Fact) bool { return f.Attachment == nadKey })
}

// IsAboutAddress reports whether the problem concerns this address of the pod.
func (p Problem) IsAboutAddress(addr netip.Addr) bool {
	facts, ok := p.decodeFacts()
	if !ok {
		return messageHasWord(p.Message, addr.String())
	}
	return slices.ContainsFunc(facts, func(f Fact) bool { return f.Address == addr })
}

// IsAboutNIC reports whether a problem that a node daemon has reported concerns the pod's attachment with this NAD key,
// which is on this network. "" stands for an unknown network.
func (p Problem) IsAboutNIC(nadKey, network string) bool {
	if attachment := p.Attachment(); attachment != "" {
		return attachment == nadKey
	}
	return network == "" || NetworkInMessage(p.Message) == network
}

// Attachment returns the NAD key in the facts of a node daemon's problem, or "" if it has none.
func (p Problem) Attachment() string { return p.nodeFact().Attachment }

// IsAboutMAC reports whether a problem that a node daemon has reported concerns this further MAC address behind a NIC.
func (p Problem) IsAboutMAC(mac string) bool {
	if fact := p.nodeFact(); fact.Attachment != "" {
		return fact.MAC == mac
	}
	return messageHasWord(p.Message, mac)
}

// nodeFact returns the only Fact of a node daemon's Event, or the zero Fact.
func (p Problem) nodeFact() Fact {
	facts, ok := p.decodeFacts()
	if !ok || len(facts) == 0 {
		return Fact{}
	}
	return facts[0]
}

// HolderOf returns the attachment that has an address according to the problem, or false if the problem names none.
func (p Problem) HolderOf(addr netip.Addr) (Holder, bool) {
	facts, ok := p.decodeFacts()
	if !ok {
		return holderInMessage(p.Message, addr)
	}
	for _, f := range facts {
		if f.Address == addr && f.Holder != (Holder{}) {
			return f.Holder, true
		}
	}
	return Holder{}, false
}

// decodeFacts returns the Event's machine-readable details. It returns false if the Event has none, or has them in a
// format that this version doesn't know.
func (p Problem) decodeFacts() ([]Fact, bool) {
	var facts []Fact
	err := json.Unmarshal([]byte(p.Facts), &facts)
	return facts, err == nil
}
