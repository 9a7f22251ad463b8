// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package propose builds the remedies that can be applied: grants, and patches of workloads and networks.
package propose

import "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"

// remedyKind is a kind of remedy that has changes. Each needs a case in TestRemediesWork (test/e2e), which applies it.
type remedyKind int

const (
	AdoptAddress remedyKind = iota
	GrantVirtualIP
	GrantRoutedPrefix
	GrantVirtualMAC
	GrantStations
	GrantRole
	GrantRequest
	GrantAuditMode
	AllowDHCPServer
	EnableIPv4
	EnableIPv6
	EnableLearning
	ChangeVLAN
	ChangePluginType
	remedyKinds // counts the others
)

// remedyCatalogue has the public name of each kind.
var remedyCatalogue = [remedyKinds]struct {
	name         string
	needsRestart bool
}{
	AdoptAddress:      {"adopt-address", false},
	GrantVirtualIP:    {"grant-virtual-ip", true},
	GrantRoutedPrefix: {"grant-routed-prefix", true},
	GrantVirtualMAC:   {"grant-virtual-mac", true},
	GrantStations:     {"grant-stations", true},
	GrantRole:         {"grant-role", true},
	GrantRequest:      {"grant-request", false},
	GrantAuditMode:    {"grant-audit-mode", false},
	AllowDHCPServer:   {"allow-dhcp-server", true},
	EnableIPv4:        {"enable-ipv4", true},
	EnableIPv6:        {"enable-ipv6", true},
	EnableLearning:    {"enable-learning", true},
	ChangeVLAN:        {"change-vlan", false},
	ChangePluginType:  {"change-plugin-type", false},
}

// RemedyNames returns the names of all remedies that can be applied.
func RemedyNames() (names []string) {
	for _, kind := range remedyCatalogue {
		names = append(names, kind.name)
	}
	return names
}

// With is the only way to make a remedy with changes. Without any, the remedy is a step, so its text must be enough alone.
func (k remedyKind) With(text string, changes ...finding.Change) finding.Remedy {
	if len(changes) == 0 {
		return Step(text)
	}
	return finding.Remedy{Name: remedyCatalogue[k].name, Text: text, Changes: changes, NeedsRestart: remedyCatalogue[k].needsRestart}
}

// Step returns a remedy that a person has to carry out.
func Step(text string) finding.Remedy { return finding.Remedy{Text: text} }
