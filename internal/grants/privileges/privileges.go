// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package privileges reads the fields in which an administrator grants privileges to appliances, and in which a pod asks
// for them. Both write them alike.
package privileges

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/parse/spelling"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

var knownRoles = []podnet.ApplianceRole{podnet.RoleDHCPServer, podnet.RoleDHCPRelay, podnet.RoleIPv6Router, podnet.RoleGateway}

// Written is podnet.Privileges as a user writes it.
type Written struct {
	routedPrefixes, virtualMACs, roles []string
	stations                           int
}

// NewWritten returns the privileges with these fields.
func NewWritten(routedPrefixes, virtualMACs, roles []string, stations int) Written {
	return Written{routedPrefixes, virtualMACs, roles, stations}
}

// Fields returns where to decode each field, by its name.
func (w *Written) Fields() map[string]any {
	fields := w.FieldsOfStaticRanges()
	fields["roles"] = &w.roles
	return fields
}

// FieldsOfStaticRanges returns those Fields that the annotation and the flag of static ranges have. They get no new ones.
func (w *Written) FieldsOfStaticRanges() map[string]any {
	return map[string]any{"routedPrefixes": &w.routedPrefixes, "virtualMACs": &w.virtualMACs, "stations": &w.stations}
}

// Parse checks the fields. The lists of the result are sorted, and have no duplicates.
func (w Written) Parse() (podnet.Privileges, error) {
	out := podnet.Privileges{Stations: w.stations}
	if err := cmp.Or(
		limit.Check("routedPrefixes", len(w.routedPrefixes), "prefixes", limit.RoutedPrefixes),
		limit.Check("virtualMACs", len(w.virtualMACs), "addresses", limit.VirtualMACs),
		limit.Check("roles", len(w.roles), "roles", limit.Roles),
	); err != nil {
		return out, err
	}
	for _, text := range w.routedPrefixes {
		p, err := podnet.ParseRoutedPrefix(text)
		if err != nil {
			return out, fmt.Errorf("routedPrefixes: invalid value %.100q: %w", text, err)
		}
		out.RoutedPrefixes = append(out.RoutedPrefixes, p)
	}
	for _, text := range w.virtualMACs {
		mac, err := podnet.ParseVirtualMAC(text)
		if err != nil {
			return out, fmt.Errorf("virtualMACs: invalid value %.100q: %w", text, err)
		}
		out.VirtualMACs = append(out.VirtualMACs, mac)
	}
	for _, text := range w.roles {
		role := podnet.ApplianceRole(text)
		if !slices.Contains(knownRoles, role) {
			return out, fmt.Errorf("roles: invalid value %.100q: must be one of %q", text, knownRoles)
		}
		out.Roles = append(out.Roles, role)
	}
	if w.stations < 0 || w.stations > podnet.MaxStations {
		return out, fmt.Errorf("stations: invalid value %d: must be from 0 to %d", w.stations, podnet.MaxStations)
	}
	return Union(out), nil
}

// Union returns what any of the privileges allow. Its lists are sorted, and have no duplicates.
func Union(all ...podnet.Privileges) podnet.Privileges {
	var out podnet.Privileges
	for _, p := range all {
		out.RoutedPrefixes = append(out.RoutedPrefixes, p.RoutedPrefixes...)
		out.VirtualMACs = append(out.VirtualMACs, p.VirtualMACs...)
		out.Stations = max(out.Stations, p.Stations)
		out.Roles = append(out.Roles, p.Roles...)
	}
	slices.Sort(out.Roles)
	out.Roles = slices.Compact(out.Roles)
	slices.Sort(out.VirtualMACs)
	out.VirtualMACs = slices.Compact(out.VirtualMACs)
	out.RoutedPrefixes = podnet.MergePrefixes(out.RoutedPrefixes)
	return out
}

// Decode decodes the fields of a JSON object. known says where to decode each field, and any other field is an error.
func Decode(fields map[string]json.RawMessage, known map[string]any) error {
	names := slices.Sorted(maps.Keys(known))
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		into, ok := known[name]
		if !ok {
			return unknownField(name, names)
		}
		if json.Unmarshal(fields[name], into) != nil {
			return fmt.Errorf("%s: invalid value %.100s: must be %s", name, fields[name], describeType(into))
		}
	}
	return nil
}

func unknownField(name string, known []string) error {
	if meant, ok := spelling.Nearest(name, known); ok {
		return fmt.Errorf("%.60q: unknown field (did you mean %q?)", name, meant)
	}
	return fmt.Errorf("%.60q: unknown field (known: %s)", name, strings.Join(known, ", "))
}

// describeType says which values can be decoded into a field.
func describeType(field any) string {
	switch field.(type) {
	case *[]string:
		return "a list of strings"
	case *bool:
		return "true or false"
	case *int, **int:
		return "a whole number"
	case **string:
		return "a string with a unit, such as 30d, 12h or 90m" // only keepFor has this type
	}
	return "a string"
}
