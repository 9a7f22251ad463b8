// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"encoding/json"
	"net"
	"net/netip"
	"strings"
	"time"

	ktypes "k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/uplink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ifconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// States of an attachment.
const (
	Adding  = "adding"  // an ADD is under way, or was when the daemon ended
	Live    = "live"    // the ADD succeeded
	Leaving = "leaving" // to be undone
)

// Attachment is the record of one interface that an ADD has made or is making. It has all that is
// needed to undo it, and is written before the first side effect.
type Attachment struct {
	State string `json:"state"`
	// Sequence numbers the attachments of a node in the order of their ADDs.
	Sequence    uint64 `json:"sequence"`
	ContainerID string `json:"container_id"`
	IfName      string `json:"ifname"`
	Netns       string `json:"netns"`
	HostIfName  string `json:"host_ifname"`
	Namespace   string `json:"namespace"`
	Pod         string `json:"pod"`
	// UID is podnet.UID of the pod.
	UID ktypes.UID `json:"uid"`
	// SandboxKey is the key of ContainerID in the port's external_ids. It is empty until the daemon has
	// migrated the record of format 2.
	SandboxKey string `json:"sandbox_key,omitempty"`
	// Limits are the port's bandwidth limits. They are nil up to format 5.
	Limits *Limits `json:"limits,omitempty"`
	// Audit says whether the port is or was in audit mode.
	Audit AuditPhase `json:"audit,omitempty"`
	// Untracked says that the port is in audit mode, and that OVN lets replies leave through any of its siblings.
	Untracked bool `json:"untracked,omitempty"`
	// Announced lists the addresses of a pod that the node has announced to its neighbors. It is nil for a VM, and up to format 6.
	Announced []netip.Addr `json:"announced,omitzero"`
	// Replaced says that a newer attachment has taken this one's place: see Store.IsReplaced.
	Replaced bool `json:"replaced,omitempty"`
	// InterfaceMissing says that a lease keeper didn't find the interface in the pod. It is not stored on disk, since the next
	// daemon may see the network namespace.
	InterfaceMissing bool `json:"-"`
	// HandoverSince is since when the attachment has waited for a pod that is giving up its leased address, or the zero Time.
	HandoverSince time.Time `json:"handover_since,omitzero"`
	// Unconfirmed is set from an ADD that has not seen its address work, until the node does.
	Unconfirmed Unconfirmed `json:"unconfirmed,omitzero"`

	OnNetwork
	Endpoint
	Addressing
}

// Limits is the stored form of a podnet.Bandwidth.
type Limits struct {
	Ingress int64 `json:"ingress,omitempty"`
	Egress  int64 `json:"egress,omitempty"`
}

// OnNetwork identifies an attachment on its network, and has settings from the network's configuration.
type OnNetwork struct {
	Network string `json:"network"`
	NADKey  string `json:"nad_key"`
	MAC     string `json:"mac"`
	// ParentNADKey is the NADKey of the NIC that carries a tagged VLAN. The MAC address may derive from it.
	ParentNADKey string `json:"parent_nad_key,omitempty"`
	// MACUnchecked says that the pod chose its own MAC address, and that the ADD couldn't compare it with the
	// gateway's.
	MACUnchecked bool `json:"mac_unchecked,omitempty"`
	// ClientID is the DHCP client identifier from the network's configuration, in hexadecimal. It is empty for the
	// default.
	ClientID string `json:"client_id,omitempty"`
	// IPAM is what the network's configuration says about the DHCP client, with CNI_ARGS filled in.
	IPAM *podnet.IPAM `json:"ipam,omitempty"`
	// Topology is empty for localnet.
	Topology string `json:"topology,omitempty"`
	// PhysicalNetwork and VLAN locate the network, or an overlay's uplink, outside of OVN. MTU is the network's MTU.
	PhysicalNetwork string `json:"physical_network"`
	VLAN            int    `json:"vlan,omitempty"`
	MTU             int    `json:"mtu"`
	// RelayNextHop is the site's router on an overlay's uplink. Records up to format 5 lack it.
	RelayNextHop netip.Addr `json:"relay_next_hop,omitzero"`
	// Layer3 is the zero value on the other topologies.
	Layer3 Layer3 `json:"layer3,omitzero"`
	// FirstUplink has PhysicalNetwork, VLAN and RelayNextHop as they were at the ADD, if they have followed an edit of the network since.
	FirstUplink *uplink.Settings `json:"first_uplink,omitempty"`
	// MovedFrom has them as they were before the last edit of the physical network or VLAN.
	MovedFrom *uplink.Settings `json:"moved_from,omitempty"`
	// Tag is set if the guest's tag for a VLAN of a trunk differs from VLAN. Use GuestTag to read it.
	Tag int `json:"tag,omitempty"`
}

// Endpoint says who uses an attachment's address, and through which device.
type Endpoint struct {
	// VM is the name of the virtual machine whose guest has the address, or empty if the pod itself has it. Discovered
	// is the guest's lease, as the ADD has discovered it.
	VM         string      `json:"vm,omitempty"`
	Discovered *dhcp.Lease `json:"discovered,omitempty"`
	// SourceVM is the "namespace/name" of the VM in whose pod the guest ran at the ADD. It is empty unless that was
	// another pod of this cluster.
	SourceVM string `json:"source_vm,omitempty"`
	// Answered says that OVN answers the guest's DHCP requests. It is part of the stored form of the AddressKind. Use
	// OVNAnswersGuest to read it.
	Answered bool `json:"answered,omitempty"`
	// Chooses says that the guest may choose its IPv4 address: see MayChooseAddress.
	Chooses bool `json:"chooses,omitempty"`
	// NetAdmin says that a container of a plain pod can configure the pod's network.
	NetAdmin bool `json:"net_admin,omitempty"`
	// Device is the attachment's virtual function, or nil for a veth pair. With a virtual function, HostIfName is its
	// representor.
	Device *Device `json:"device,omitempty"`
	// Watched is set while the node watches the guest's port to see which address the guest really has.
	Watched *GuestPort `json:"watched,omitempty"`
	// Stations are the further DHCP clients behind a guest's NIC, the oldest first.
	Stations []Station `json:"stations,omitempty"`
	// OnStoredLease is when the VM started with its previous lease because no DHCP server granted one, by the keeper's
	// clock, or zero if it did not.
	OnStoredLease time.Time `json:"on_stored_lease,omitzero"`
	// Reported says that the ADD has succeeded. From then on the lease in Discovered belongs to the guest, and a DEL
	// releases it only with NeverUsed.
	Reported bool `json:"reported,omitempty"`
	// NeverUsed says that the node has watched the port from the ADD to the DEL, and that no guest has used that lease.
	NeverUsed bool `json:"never_used,omitempty"`
}

// Addressing holds the attachment's IP configuration: routes, static addresses and IPv6.
type Addressing struct {
	// RequiredAddr is the only IPv4 address that the node leases for the attachment. It is the zero Addr if any address
	// is acceptable.
	RequiredAddr netip.Addr `json:"required_addr,omitzero"`
	// Static is the request for static addresses and virtual IPs, or nil if there is none. Once the controller has
	// granted them, it also has the grant.
	Static *podnet.Static `json:"static,omitempty"`
	// Adoption holds the ranges that are open to a guest and its adopted addresses, as the controller has written them. It
	// is nil on a network without adoption. AdoptionUnsynced says that Open vSwitch may not have these addresses yet.
	Adoption         *podnet.Adoption `json:"adoption,omitempty"`
	AdoptionUnsynced bool             `json:"adoption_unsynced,omitempty"`
	// Claims is the node's part of the entry of a guest that may adopt addresses.
	Claims podnet.Claims `json:"claims,omitzero"`
	// LeaseUnused says that the node keeps a lease for a guest that may adopt an address, and that has not used DHCP so far.
	LeaseUnused bool `json:"lease_unused,omitempty"`
	// EndedLeases are the addresses that the node has leased for a guest and lost, up to MaxEndedLeases.
	EndedLeases []netip.Addr `json:"ended_leases,omitempty"`
	// DefaultRoute says that the pod takes its default route from the lease.
	DefaultRoute bool `json:"default_route,omitempty"`
	// RouteMetric is the metric of the lease's routes in the pod. Later changes of the network's
	// configuration don't affect it.
	RouteMetric int `json:"route_metric,omitempty"`
	// Snapshot holds the pod's routes, if they differ from those of the lease, if its address has a lifetime, or if the lease is lost.
	Snapshot *ifconfig.Snapshot `json:"snapshot,omitempty"`
	// ReleasePending says that all is undone, except that the lease still has to be released.
	ReleasePending bool `json:"owing,omitempty"`
	// IPv6 is set if the pod has IPv6 on the network. Router says that the pod may act as a router or DHCP server.
	IPv6   *IPv6 `json:"ipv6,omitempty"`
	Router bool  `json:"router,omitempty"`
	// AdvertisedPrefixes are the IPv6 prefixes that the routers on the segment advertise, sorted.
	AdvertisedPrefixes []netip.Prefix `json:"advertised_prefixes,omitempty"`
	// RouterKnown is false up to format 3. Only an ADD sets it, so it tells those attachments apart after any number of upgrades.
	RouterKnown bool `json:"router_known,omitempty"`
	// IPv6Only says that the attachment has no IPv4. It is part of the stored form of the AddressKind. Use HasIPv4 to
	// read it.
	IPv6Only bool `json:"ipv6_only,omitempty"`
	// StaticOnly says that the network has no DHCPv4 server, so the node sends no DHCPv4 for the attachment. Its
	// AddressKind is then Static or GuestChosen.
	StaticOnly bool `json:"static_only,omitempty"`
	// OnlyNodeSendsDHCP says that the pod's own DHCP messages are dropped. It is false for a guest, with the CNI dhcp plugin, and for a pod
	// that has started with format 10 or before, which may depend on a client of its own.
	OnlyNodeSendsDHCP bool `json:"only_node_sends_dhcp,omitempty"`
	// External is set if the CNI dhcp plugin has acquired the lease, and not the daemon's own DHCP client.
	External *ExternalLease `json:"external,omitempty"`
}

// Key identifies the attachment as CNI does, by container and interface.
func (a Attachment) Key() string { return Key(a.ContainerID, a.IfName) }

// IsLive reports whether the attachment's ADD has succeeded, and it is not being removed.
func (a Attachment) IsLive() bool { return a.State == Live }

// HardwareAddr returns the attachment's MAC address, or zeros if the record is corrupt.
func (a Attachment) HardwareAddr() net.HardwareAddr {
	mac, err := podnet.ParseMAC(a.MAC)
	if err != nil {
		return make(net.HardwareAddr, 6)
	}
	return mac
}

// Key returns the key of the attachment of a container's interface.
func Key(containerID, ifname string) string { return containerID + ":" + ifname }

// SplitKey is the reverse of Key. Neither a container's ID nor an interface's name can have a colon.
func SplitKey(key string) (containerID, ifname string) {
	containerID, ifname, _ = strings.Cut(key, ":")
	return containerID, ifname
}

// Replaces reports whether a is newer than old and for the same attachment of a pod: in a newer sandbox, or
// for a newer pod with the same name. The annotation's entry, and with it the logical port, then belongs to a.
func (a Attachment) Replaces(old Attachment) bool {
	return a.Sequence > old.Sequence && a.Namespace == old.Namespace && a.Pod == old.Pod && a.NADKey == old.NADKey
}

// inheritsLeaseOf reports whether a replaces old and is the same DHCP client on the same network. The
// lease then belongs to a, too.
func (a Attachment) inheritsLeaseOf(old Attachment) bool {
	return a.Replaces(old) && a.Network == old.Network && a.MAC == old.MAC && a.ClientID == old.ClientID
}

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

// ExternalLease is a lease that the CNI dhcp plugin's daemon keeps, as in OKEP-6224.
// That daemon renews and releases the lease. This daemon doesn't learn of changes.
type ExternalLease struct {
	// Plugin is the plugin's path. Config and Args are those of its ADD; its DEL gets the same.
	Plugin string          `json:"plugin"`
	Config json.RawMessage `json:"config"`
	Args   string          `json:"args,omitempty"`
	Lease  dhcp.Lease      `json:"lease,omitzero"`
}

// PodMTU returns the smaller of the network's MTU and the lease's, which is 0 if the lease has none.
func PodMTU(network, lease int) int {
	if lease == 0 {
		return network
	}
	return min(network, lease)
}
