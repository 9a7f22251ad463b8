// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package switchrows derives the rows of a network as a whole: its switch ([Switches]), the ACLs that limit what ports may
// send ([Guards]), and the ports of node daemons on layer2 networks ([NodePorts]).
package switchrows
