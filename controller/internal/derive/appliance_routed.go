// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

// routedExtension returns what its routed prefixes add to a port. They have no effect yet.
func (pp *podPorts) routedExtension(admittedPort) portExtension {
	return portExtension{}
}
