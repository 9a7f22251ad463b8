// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package nbrows says how our northbound rows encode ports and networks, and holds what is known about these rows.
//
// [Existing] has a [Summary] of each group in the database. A [PortRecord] is the copy of a port's row that survives the
// loss of the database. [Memberships] holds the wanted members of port groups and address sets.
package nbrows
