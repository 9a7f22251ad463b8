// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package status

import (
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaseend"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Station is a further DHCP client behind a virtual machine's NIC. Its fields are as in Attachment.
type Station struct {
	MAC     string `json:"mac"`
	Address string `json:"address,omitempty"`
	Gateway string `json:"gateway,omitempty"`
	Server  string `json:"server,omitempty"`
	// Lease is pending, open or bound.
	Lease string `json:"lease"`
	// Expiry is "exact" or "never", and empty without a lease. Expires is zero unless it is "exact".
	Expiry  string    `json:"expiry,omitempty"`
	Expires time.Time `json:"expires,omitzero"`
	// PortSecurity is disabled until the controller has admitted the station, and dhcp if another client has its address.
	PortSecurity string `json:"portSecurity"`
}

// stationsOf returns the stations of an entry. allowed are the addresses that its port may use.
func stationsOf(e podnet.Entry, allowed portaddr.List) (stations []Station) {
	for _, s := range e.Stations {
		out := Station{MAC: s.MAC, Lease: LeasePending, Expires: s.Expires, PortSecurity: SecurityDisabled}
		if e.Admission.Admits(s.MAC) {
			out.PortSecurity = securityNames[portaddr.StationSecurity(s.State, allowed.OfMAC(s.MAC).Addrs())]
		}
		if s.Addr.IsValid() {
			out.Address, out.Lease, out.Expiry = s.Addr.String(), s.State, leaseend.Never
		}
		if !s.Expires.IsZero() {
			out.Expiry = leaseend.Exact
		}
		if s.Gateway.IsValid() {
			out.Gateway = s.Gateway.String()
		}
		if s.Server.IsValid() {
			out.Server = s.Server.String()
		}
		stations = append(stations, out)
	}
	return stations
}

// disablePort records that the attachment's port, and so each of its stations, is disabled.
func (a *Attachment) disablePort() {
	a.PortSecurity = SecurityDisabled
	for i := range a.Stations {
		a.Stations[i].PortSecurity = SecurityDisabled
	}
}

// stationLine returns a station in the form of an attachment, for its line in the table.
func (a Attachment) stationLine(s Station) Attachment {
	return Attachment{
		Namespace: a.Namespace, Pod: a.Pod, Node: a.Node, Network: a.Network + "+station", Port: a.Port, Binding: a.Binding,
		MAC: s.MAC, Address: s.Address, Gateway: s.Gateway, Server: s.Server, Lease: s.Lease, PortSecurity: s.PortSecurity,
		Standby: a.Standby, Expiry: s.Expiry, Expires: s.Expires,
	}
}
