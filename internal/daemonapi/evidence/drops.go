// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package evidence

import (
	"fmt"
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

	// Review is the controller's answer about the Drop's Request.
	Review GrantReview `json:"-"`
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

// AuditedPort is what a node knows about a port with findings.
type AuditedPort struct {
	DropPort
	Pod string `json:"pod"`
	// OffLink and AdoptionRejections are as in DropFacts, for all addresses in the findings. Holders is as in Node.
	OffLink            []netip.Addr          `json:"offLink,omitempty"`
	AdoptionRejections map[netip.Addr]string `json:"adoptionRejections,omitempty"`
	Holders            map[netip.Addr]string `json:"holders,omitempty"`
}

// Drop describes the frames of an attachment that were dropped for one reason.
type Drop struct {
	// Reason is as in the metric ovn_dhcp_ipam_node_dropped_frames_total.
	Reason string `json:"reason"`
	// Frames is a lower bound, because only a part of a flood is counted.
	Frames uint64 `json:"frames"`
	// Last is when the node last noticed such a frame. Ended says that this is about a minute ago or more.
	Last  time.Time `json:"last"`
	Ended bool      `json:"ended,omitempty"`
	// Samples describes a few of the frames, the newest last. Some reasons have none.
	Samples []Frame `json:"samples,omitempty"`
	Cause   string  `json:"cause"`
	Remedy  string  `json:"remedy"`
	// Request is what the grant in Remedy is for; nil if it proposes none that the controller could refuse.
	Request *podnet.Static `json:"request,omitempty"`
	// Facts is what Cause and Remedy follow from.
	Facts *DropFacts `json:"facts,omitempty"`
}

// Frame holds the addresses of a frame.
type Frame struct {
	SourceMAC      string `json:"sourceMAC"`
	DestinationMAC string `json:"destinationMAC"`
	Tagged         bool   `json:"tagged,omitempty"`
	VLAN           int    `json:"vlan,omitempty"`
	Protocol       string `json:"protocol"`
	// Source and Destination are the zero Addr unless the frame is IP or ARP.
	Source      netip.Addr `json:"source,omitzero"`
	Destination netip.Addr `json:"destination,omitzero"`
	// ARPSenderMAC is the MAC address that ARP or neighbor discovery names as its sender, if that is not SourceMAC.
	ARPSenderMAC string `json:"arpSenderMAC,omitempty"`
}

func (f Frame) String() string {
	text := fmt.Sprintf("%s from %s to %s", f.Protocol, f.SourceMAC, f.DestinationMAC)
	if f.Source.IsValid() {
		text = fmt.Sprintf("%s from %s (%s) to %s", f.Protocol, f.Source, f.SourceMAC, f.Destination)
	}
	if f.Tagged {
		text += fmt.Sprint(" on VLAN ", f.VLAN)
	}
	return text
}
