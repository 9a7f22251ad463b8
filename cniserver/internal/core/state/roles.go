// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

import "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"

// AllowsDHCPServer reports whether the network had allowDHCPServer at the ADD. An older record may not say so.
func (a Attachment) AllowsDHCPServer() bool {
	return a.Router || a.Watched != nil && a.Watched.AllowDHCPServer
}

// HasRole reports whether a role is granted to the attachment. A network with allowDHCPServer gives it three.
func (a Attachment) HasRole(role podnet.ApplianceRole) bool {
	ofNetwork := role == podnet.RoleDHCPServer || role == podnet.RoleDHCPRelay || role == podnet.RoleIPv6Router
	return ofNetwork && a.AllowsDHCPServer() || a.Static.Privileges().HasRole(role)
}

// MaySpeakForOtherClients reports whether the pod or guest may relay DHCP requests, and lease addresses for other MAC
// addresses. Up to v0.3.0 every attachment could, and it keeps that right until its DEL.
func (a Attachment) MaySpeakForOtherClients() bool {
	return a.HasRole(podnet.RoleDHCPRelay) || !a.RouterKnown
}

// MayAnswerRelays reports whether the pod or guest may send replies to DHCP relay agents. The attachments of v0.3.0 keep
// that right too.
func (a Attachment) MayAnswerRelays() bool {
	return a.HasRole(podnet.RoleDHCPServer) || !a.RouterKnown
}
