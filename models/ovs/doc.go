// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package ovs has models of Open vSwitch's database. Schema returns the whole schema of Open vSwitch 3.1.
package ovs
