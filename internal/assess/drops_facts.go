// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// DropFacts is what a node knows about the frames of a Drop. "The address" is the newest sample's source, or its destination
// if the frames were on their way to the workload.
type DropFacts struct {
	// Since is the time of the first frame after the last pause. Lasting says that they have gone on for longer than a change of
	// addresses explains.
	Since   time.Time `json:"since"`
	Lasting bool      `json:"lasting,omitempty"`
	// ToPeer says that a recent frame was for a particular host, and not an announcement to all.
	ToPeer bool `json:"toPeer,omitempty"`
	// Claimed says that a frame has named the address as the workload's own, as ARP does.
	Claimed bool `json:"claimed,omitempty"`
	// OffLink says that the address is known not to belong to the port's link.
	OffLink bool `json:"offLink,omitempty"`
	// FurtherSources are other addresses of the same family on the link, which a workload in audit mode has used.
	FurtherSources []netip.Addr `json:"furtherSources,omitempty"`
	// StationRejection and AdoptionRejection say why the sender is no station, and why the guest can't adopt the address
	// although it is in an open range.
	StationRejection  string   `json:"stationRejection,omitempty"`
	AdoptionRejection string   `json:"adoptionRejection,omitempty"`
	Port              DropPort `json:"port"`

	// review is the controller's answer about the Drop's Request.
	review GrantReview
}

// DropPort describes the port whose frames are dropped, as its node has set it up.
type DropPort struct {
	NIC
	Namespace string `json:"namespace"`
	NADKey    string `json:"nadKey"`

	IsVM bool `json:"isVM,omitempty"`
	// IsWatched says that the node follows a guest's addresses, and HasAddress that the workload is known to use an allowed one.
	IsWatched  bool `json:"isWatched,omitempty"`
	HasAddress bool `json:"hasAddress,omitempty"`
	IsAudited  bool `json:"isAudited,omitempty"`
	HasVF      bool `json:"hasVF,omitempty"`
	IsRouted   bool `json:"isRouted,omitempty"`
	// HasDHCP says that the network has a DHCPv4 server, and LeasesIPv4 that the port's own address comes from it.
	HasDHCP    bool `json:"hasDHCP,omitempty"`
	LeasesIPv4 bool `json:"leasesIPv4,omitempty"`
	VLAN       int  `json:"vlan,omitempty"`
	// GuestTag is 0 unless the port is a tagged VLAN of a trunk.
	GuestTag int `json:"guestTag,omitempty"`

	Subnets    []netip.Prefix    `json:"subnets,omitempty"`
	Gateway    netip.Addr        `json:"gateway,omitzero"`
	Server     netip.Addr        `json:"server,omitzero"`
	VirtualIPs []netip.Addr      `json:"virtualIPs,omitempty"`
	Granted    podnet.Privileges `json:"granted"`
	Adoption   *podnet.Adoption  `json:"adoption,omitempty"`
	// Stations are the MAC addresses of the present stations.
	Stations []string `json:"stations,omitempty"`

	// OtherNICs are the workload's other ports on our networks.
	OtherNICs []NIC          `json:"otherNICs,omitempty"`
	Cluster   ClusterNetwork `json:"cluster,omitzero"`
	// OtherSubnets are those of the OtherNICs that are on other segments.
	OtherSubnets []netip.Prefix `json:"otherSubnets,omitempty"`
}

// NIC is a workload's port on one of our networks.
type NIC struct {
	Network string       `json:"network"`
	MAC     string       `json:"mac"`
	Addrs   []netip.Addr `json:"addrs,omitempty"`
}

// ClusterNetwork is what a pod's network namespace shows of the cluster's default network.
type ClusterNetwork struct {
	// Own are the workload's addresses there, and Prefixes the subnets and the destinations of routes.
	Own      []netip.Addr   `json:"own,omitempty"`
	Prefixes []netip.Prefix `json:"prefixes,omitempty"`
}
