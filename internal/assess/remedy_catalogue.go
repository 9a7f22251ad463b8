// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"

// remedyKind is a kind of remedy that has changes. Each needs a case in TestRemediesWork (test/e2e), which applies it.
type remedyKind int

const (
	adoptAddress remedyKind = iota
	grantVirtualIP
	grantRoutedPrefix
	grantVirtualMAC
	grantStations
	grantRole
	grantRequest
	grantAuditMode
	allowDHCPServer
	enableIPv4
	enableIPv6
	enableLearning
	changeVLAN
	changePluginType
	remedyKinds // counts the others
)

// remedyCatalogue has the public name of each kind.
var remedyCatalogue = [remedyKinds]struct {
	name         string
	needsRestart bool
}{
	adoptAddress:      {"adopt-address", false},
	grantVirtualIP:    {"grant-virtual-ip", true},
	grantRoutedPrefix: {"grant-routed-prefix", true},
	grantVirtualMAC:   {"grant-virtual-mac", true},
	grantStations:     {"grant-stations", true},
	grantRole:         {"grant-role", true},
	grantRequest:      {"grant-request", false},
	grantAuditMode:    {"grant-audit-mode", false},
	allowDHCPServer:   {"allow-dhcp-server", true},
	enableIPv4:        {"enable-ipv4", true},
	enableIPv6:        {"enable-ipv6", true},
	enableLearning:    {"enable-learning", true},
	changeVLAN:        {"change-vlan", false},
	changePluginType:  {"change-plugin-type", false},
}

// RemedyNames returns the names of all remedies that can be applied.
func RemedyNames() (names []string) {
	for _, kind := range remedyCatalogue {
		names = append(names, kind.name)
	}
	return names
}

// with is the only way to make a remedy with changes. Without any, the remedy is a step, so its text must be enough alone.
func (k remedyKind) with(text string, changes ...finding.Change) finding.Remedy {
	if len(changes) == 0 {
		return manualStep(text)
	}
	return finding.Remedy{Name: remedyCatalogue[k].name, Text: text, Changes: changes, NeedsRestart: remedyCatalogue[k].needsRestart}
}

// manualStep returns a remedy that a person has to carry out.
func manualStep(text string) finding.Remedy { return finding.Remedy{Text: text} }
