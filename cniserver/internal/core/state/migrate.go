// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

// This file is the home of the migrations of the state directory, and of the records' copies in Open vSwitch. A record has no
// format number, so a step goes by what the record lacks. Each step names the last format that needs it. The formats are
// listed in docs/development/compatibility.md.
//
// These differences can't be made up from the record alone, so they are handled elsewhere:
//
//   - Format 2 has no SandboxKey. That takes the pod: see cniserver/upgrade.go.
//   - Format 2 leaves no mark beside the socket. installation.ClaimSocket, which runs before the daemon, accepts the folder of
//     the records instead.
//   - Format 2 has no link_id in the leases of the command dhcp. Package dhcp/cnirpc compares the MAC address instead, because it
//     can't know which interface had the name then.
//   - Format 3 leaves the node's IP stack on. That takes the kernel: see cniserver/upgrade.go, and for the internal ports of a
//     killed daemon, vswitch.Switch.setLeftoverDevicesDown.
//   - Format 3 has Chooses only in Watched. MayChooseAddress reads both, because today's ADD also leaves such a record: for a
//     migration's target on a network with learn: all, if the guest doesn't set its own address.
//   - Format 5 has no Limits. Only a lost port needs them, so portsync.Syncer.limitsOf reads the pod then, and not at each start.
//   - Format 5 has no RelayNextHop, which is in the NAD. Package reachability takes it from the request (choice.go).
//   - Format 5 has no GuestIdentity in its leases. Today that marks an address which was learned from ARP, so
//     leases.Manager.RenewForGuest fills it in only for a renewal.
//   - Format 6 has no Announced, and then all addresses count as announced. These include the lease's, so
//     announce.Announcer.inherit decides that.
//   - Format 10 leaves leased addresses permanent. That takes the kernel: see leases.Lifetimes.

// Migrate returns a record of any format in today's. It leaves a record of today's format as it is, and doesn't modify
// anything that a points to. The result is stored only when the record is next written.
func Migrate(a Attachment) Attachment {
	return withRouterOfFormat3(a)
}

// withRouterOfFormat3 sets Router for a guest on a network with allowDHCPServer. Up to format 3, the ADD set it only together with IPv6.
// For a pod without IPv6, the record doesn't say what the network allowed.
func withRouterOfFormat3(a Attachment) Attachment {
	if a.Watched != nil && a.Watched.AllowDHCPServer {
		a.Router = true
	}
	return a
}

// hasRelayRightsOfFormat3 reports whether the ADD was of format 3 or earlier, when every attachment could act as a DHCP relay and
// answer one. It keeps these rights until its DEL. So no step may set RouterKnown: that would take them from running pods.
func (a Attachment) hasRelayRightsOfFormat3() bool { return !a.RouterKnown }
