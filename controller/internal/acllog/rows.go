// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package acllog

import (
	"math"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// Rates, in lines per second of one ACL on one node.
const (
	// DefaultRate is that of OVN-Kubernetes.
	DefaultRate = 20
	// MaxRate is the highest that can be set. OVN takes twice that, which not every int holds.
	MaxRate = math.MaxInt32
)

// Allowed returns the rows of a policy with logging for all its ACLs. It doesn't change rows.
func (s Severities) Allowed(rows nbdb.Rows, rate int) nbdb.Rows {
	return logging(rows, s.Allow, rate, func(nbdb.ACL) bool { return true })
}

// Denied returns the rows of a default deny with logging for the ACL that drops. Those that let ARP, neighbour
// discovery and DHCP through never log. It doesn't change rows.
func (s Severities) Denied(rows nbdb.Rows, rate int) nbdb.Rows {
	return logging(rows, s.Deny, rate, func(acl nbdb.ACL) bool { return acl.Action == "drop" })
}

// logging makes some ACLs of a port group log, and adds their meter.
func logging(rows nbdb.Rows, severity string, rate int, logs func(nbdb.ACL) bool) nbdb.Rows {
	if severity == "" || !slices.ContainsFunc(rows.ACLs, logs) {
		return rows
	}
	meter := "ovn-dhcp-ipam-" + rows.PortGroups[0].Name
	rows.Meters = []nbdb.Meter{{Name: meter, Unit: "pktps", Fair: true}}
	// OVN-Kubernetes takes any band for its own meter that has its rate and no external_ids.
	rows.MeterBands = []nbdb.MeterBand{{Meter: meter, Action: "drop", Rate: rate, ExternalIDs: map[string]string{nbdb.OwnIDKey: meter}}}
	rows.ACLs = slices.Clone(rows.ACLs)
	for i := range rows.ACLs {
		if acl := &rows.ACLs[i]; logs(*acl) {
			acl.Log = true
			acl.Severity = severity
			acl.Meter = meter
			acl.Name = quotable(acl.Name)
		}
	}
	return rows
}

// quotable replaces what would end or break a string in a logical flow, where ovn-northd puts the name of an ACL that
// logs without escaping it. Only a source other than the Kubernetes API can have such names.
func quotable(name string) string {
	return strings.Map(func(r rune) rune {
		if r == '"' || r == '\\' || r < ' ' || r > '~' {
			return '_'
		}
		return r
	}, name)
}
