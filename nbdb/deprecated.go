// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

// String returns a dump of the row.
//
// Deprecated: Use [Rows.String].
func (s Switch) String() string { return Rows{Switches: []Switch{s}}.String() }

// String returns a dump of the row.
//
// Deprecated: Use [Rows.String].
func (p Port) String() string { return Rows{Ports: []Port{p}}.String() }

// String returns a dump of the row.
//
// Deprecated: Use [Rows.String].
func (g PortGroup) String() string { return Rows{PortGroups: []PortGroup{g}}.String() }

// String returns a dump of the row.
//
// Deprecated: Use [Rows.String].
func (a AddressSet) String() string { return Rows{AddressSets: []AddressSet{a}}.String() }

// String returns a dump of the row.
//
// Deprecated: Use [Rows.String].
func (a ACL) String() string { return Rows{ACLs: []ACL{a}}.String() }

// String returns a dump of the row.
//
// Deprecated: Use [Rows.String].
func (q QoS) String() string { return Rows{QoS: []QoS{q}}.String() }

// String returns a dump of the row.
//
// Deprecated: Use [Rows.String].
func (r Router) String() string { return Rows{Routers: []Router{r}}.String() }

// String returns a dump of the row.
//
// Deprecated: Use [Rows.String].
func (p RouterPort) String() string { return Rows{RouterPorts: []RouterPort{p}}.String() }

// String returns a dump of the row.
//
// Deprecated: Use [Rows.String].
func (p RouterPolicy) String() string { return Rows{RouterPolicies: []RouterPolicy{p}}.String() }
