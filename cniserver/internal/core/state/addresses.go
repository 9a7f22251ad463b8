// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// PortAddresses returns all addresses of an attachment. e has those of its lease and its IPv6 addresses, and the record adds
// the adopted ones and those of stations.
func (a Attachment) PortAddresses(e podnet.Entry) portaddr.List {
	e.Adoption = a.Adoption
	e.Stations = nil
	for _, s := range a.Stations {
		e.Stations = append(e.Stations, s.Entry())
	}
	return portaddr.OfPort(e, a.IsVM())
}
