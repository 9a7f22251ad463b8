// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package entryproblem

import (
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// DHCPHistory is what the node knows about the past of a DHCP client that has a problem. Fields that it doesn't know are zero.
// The times are whole seconds in UTC, so that problems can be compared with ==.
type DHCPHistory struct {
	// Since is when the problem was first seen.
	Since time.Time `json:"since,omitzero"`
	// Address, Server, Granted and Expires describe the client's latest lease, which may have ended.
	Address netip.Addr `json:"address,omitzero"`
	Server  netip.Addr `json:"server,omitzero"`
	Granted time.Time  `json:"granted,omitzero"`
	Expires time.Time  `json:"expires,omitzero"`
	// ServerTest says whether Server answers the node's other requests.
	ServerTest ServerTest `json:"server_test,omitempty"`
	// Refusal may also come from another server than Server.
	Refusal podnet.Refusal `json:"refusal,omitzero"`
}

// ServerTest says whether a DHCP server answers the broadcasts from a node. It is empty if that is not known.
type ServerTest string

// These are the results of a test.
const (
	ServerAnswers ServerTest = "answers"
	// ServerSilent is for a server that may always ignore the test, and ServerFellSilent for one that has answered it before.
	ServerSilent     ServerTest = "silent"
	ServerFellSilent ServerTest = "fell-silent"
)

// IsSilent reports whether the server has failed the test.
func (t ServerTest) IsSilent() bool { return t == ServerSilent || t == ServerFellSilent }
