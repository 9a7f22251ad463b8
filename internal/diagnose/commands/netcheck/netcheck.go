// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package netcheck checks a network on every node, for "trace network".
//
// It asks the node daemons the same question as "trace pod" does, but about no pod. So it needs no other route and no
// other right, and daemons of previous releases answer most of it. [Ask] collects the answers, package assess draws
// the conclusions, and [Report] prints them.
//
// The check takes no lease, and avoids loading the server:
//
//   - Nodes reuse the client identifiers of those before them, because a server may hold an address back for each
//     identifier. Nodes that ask at the same time have different ones.
//   - Nodes ask for the address that the first one was offered, because dnsmasq stalls for three seconds to ping each
//     new address. ISC dhcpd does the opposite: it ignores requests for an address while it pings that address. So
//     the nodes stop asking for one address once a server replies without an offer, and in the second attempt.
package netcheck

import "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"

// Network is the network to check.
type Network = assess.NetworkFacts

// Node is a node to check, and its answer.
type Node = assess.CheckedNode
