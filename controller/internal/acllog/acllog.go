// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package acllog makes the ACLs of policies log, as a namespace's annotation asks.
//
// Each group of rows that logs has a meter of its own. So the meter comes and goes in the same transaction as the ACLs'
// logging, and belongs to whoever holds the network. That matters, since OVN logs without limit if an ACL names a meter
// that doesn't exist. The meters are fair: ovn-northd copies one for each ACL, so a shared one would limit no differently.
package acllog

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// Annotation is the key of the annotation of a namespace.
const Annotation = "k8s.ovn.org/acl-logging"

// Severities has those of the lines for allowed and for dropped packets; "" means no lines.
type Severities struct{ Allow, Deny string }

var validSeverities = []string{"alert", "warning", "notice", "info", "debug"}

// Parse returns the same severities for a value of the annotation as OVN-Kubernetes does, and what is wrong with it.
// A wrong severity turns off only its own lines. The case of keys doesn't matter.
func Parse(value string) (s Severities, mistakes []string) {
	if value == "" {
		return Severities{}, nil
	}
	if err := limit.CheckJSON("the annotation", value, limit.ACLLoggingValues); err != nil {
		return Severities{}, []string{"nothing is logged: " + err.Error()}
	}
	var fields struct {
		Severities
		Pass string // for admin network policies
	}
	if err := json.Unmarshal([]byte(value), &fields); err != nil {
		return Severities{}, []string{fmt.Sprintf(`nothing is logged: %.200q is not a JSON object of strings, such as {"deny": "alert", "allow": "notice"}`, value)}
	}
	checked := func(key, severity, packets string) string {
		if severity == "" || slices.Contains(validSeverities, severity) {
			return severity
		}
		mistakes = append(mistakes, fmt.Sprintf("%s packets are not logged: %s: %.64q is not one of %s", packets, key, severity, strings.Join(validSeverities, ", ")))
		return ""
	}
	s.Deny = checked("deny", fields.Deny, "dropped")
	s.Allow = checked("allow", fields.Allow, "allowed")
	quote := func(key string) string { return fmt.Sprintf("%.64q", key) }
	if unknown := unknownKeys(value); len(unknown) > 0 {
		mistakes = append(mistakes, fmt.Sprintf("keys other than deny and allow have no effect: %s", limit.FewOf(unknown, quote)))
	}
	return s, mistakes
}

// unknownKeys returns the keys of a JSON object that OVN-Kubernetes ignores.
func unknownKeys(value string) []string {
	var object map[string]json.RawMessage
	if json.Unmarshal([]byte(value), &object) != nil {
		return nil
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(object)), func(key string) bool {
		return slices.Contains([]string{"allow", "deny", "pass"}, strings.ToLower(key))
	})
}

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
