// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package arbiter decides which port may use a MAC address, a DHCP client identifier or an IP address on a segment.
//
// The IP addresses of all sources pass [Arbiter.Admit]. The [Arbiter] also answers requests for static addresses and
// privileges, and admits stations. It has no state of its own.
package arbiter
