// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package drops finds out which frames of each attachment are dropped. Package assess says what that means.
//
// It has three sources. Frames that port security drops pass the node's end of the interface first, where the sampler compares
// them with the port's addresses. The node's nftables rules count what they drop. And Open vSwitch counts the packets for
// other addresses, which never reach the interface. What policies drop is not covered.
//
// Only the first source has samples. The nftables rules drop a frame at the pod's end, before the sampler could see it, and
// they can't let a few pass, because OVN would deliver many of them.
//
// The trace command reads all of that from the daemon. Every zone's controller watches every pod, so the API gets little:
// one Event for each reason, and one problem in the entry while drops are an outage. A frame is forgotten if it becomes allowed, as
// the first ones from a guest's new address do.
package drops
