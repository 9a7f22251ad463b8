// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package grants holds what a cluster administrator has set aside on each network, and what guests have adopted of it.
//
// [Ranges] adds up NetworkGrants, annotations and the installation's settings. [AdoptionRecords] holds the records of
// adopted addresses and the pending writes to them. [Statuses] computes the conditions and counts of NetworkGrants.
package grants
