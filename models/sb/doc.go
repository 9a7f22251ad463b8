// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package sb has models of OVN's southbound database. Schema returns the whole schema of OVN 23.03.
// Chassis has only two of its columns, so a libovsdb client must name these when it monitors the table.
package sb
