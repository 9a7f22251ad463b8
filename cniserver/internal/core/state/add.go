// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"net"
	"net/netip"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Add holds the data of an ADD that is in progress. Only its Attachment is stored.
type Add struct {
	Attachment
	// VLANs maps the interfaces of the NIC's tagged VLANs to their configurations.
	VLANs map[string]nadconfig.Config
	// Started is a time before the first step. Problems that the controller reports from then on belong to this ADD.
	Started time.Time
	// Installed is when the wait for OVN to install the port ended.
	Installed time.Time
	// Published is when the ADD has written its address into the entry.
	Published time.Time
	// ReadPod is the pod as the ADD has last read it. It is nil once the ADD has written to it.
	ReadPod *corev1.Pod
	// CNIConfig and CNIArgs are the network configuration and CNI_ARGS as the runtime has sent them.
	CNIConfig []byte
	CNIArgs   string
	// Args is CNIArgs, parsed.
	Args map[string]string
	// Conf is CNIConfig, parsed. On a layer3 network, it has the subnet that the node is known to have.
	Conf *podnet.NetConf
	// Node is the name of this node, which chooses the subnet on a layer3 network.
	Node string
	// RequestedGateways is the field default-route of the pod's network selection. It is set only on a layer3 network.
	RequestedGateways []string
	// HWAddr is Attachment.MAC, parsed.
	HWAddr net.HardwareAddr
	// HostName is the host name that is sent to the DHCP server.
	HostName string
	// DHCPPlugin is the path of the CNI dhcp plugin if that plugin acquires the lease, and otherwise empty.
	DHCPPlugin string
	Guest      Guest
	// MigratedState is the state of the port for a guest that will migrate here. It is zero for other ADDs.
	MigratedState watcher.State
	// Lease is the acquired lease, and until then the one taken over from an older sandbox, if any. It is
	// zero without IPv4.
	Lease dhcp.Lease
	// Former is the address that a virtual machine had before, or the zero Addr if there is none.
	Former netip.Addr
	// FormerIdentity is the identity with which the guest has leased Former, or "" if that is not known.
	FormerIdentity string
	// Preferred is the address to ask for: Former, or that of an earlier lease which no guest has used.
	Preferred netip.Addr
	// RequiredPrefix is RequiredAddr with the prefix length that the pod requests. It is the zero Prefix if any length
	// is acceptable.
	RequiredPrefix netip.Prefix
	// Offline says that no server has given Lease to this ADD: it is the VM's previous lease, or has no address.
	Offline bool
	// AskedSince is when the ADD began to ask for a lease, by the Keeper's clock.
	AskedSince time.Time
	// FirstLease says that a server has given Lease to this ADD, and that the VM is not known to have had it before.
	FirstLease bool
	// Declined is the address that the previous attempt of the ADD has declined, or the zero Addr.
	Declined netip.Addr
	// CheckOffer, if set, is called with each offer before its REQUEST. An error ends the exchange.
	CheckOffer func(dhcp.Lease) error
	// IsMACChosen says that the ADD has to make sure that no running host has its MAC address. FreeOfMAC is the address that the server
	// has for that MAC address, once no such host has answered for it.
	IsMACChosen bool
	FreeOfMAC   netip.Addr
	// Inherited is the address of the lease that the ADD has taken over from an older sandbox, or the zero Addr.
	Inherited netip.Addr
	// Probe is the result of the ARP probe for the leased address.
	Probe AddressProbe
	// NextHopAnswered says that the ADD has got a reply to ARP or neighbor discovery.
	NextHopAnswered bool
	// Reachability is what the ADD writes into its entry about the site.
	Reachability sitereport.Report
	// Routes are the lease's routes that are in the pod.
	Routes []dhcp.Route
}

// AddressProbe is the result of an ADD's ARP probe. It is the zero value if the ADD has sent none.
type AddressProbe struct {
	// HasReply says that somebody has replied, which may be OVN or a switch. Host is the MAC address of a host that has also answered
	// a unicast, or nil.
	IsSent, HasReply bool
	Host             net.HardwareAddr
}

// PlannedKind returns the AddressKind that the attachment has when the ADD succeeds. It differs from the stored kind
// only until the CNI dhcp plugin is called: before that, an undo must not call the plugin.
func (a *Add) PlannedKind() AddressKind {
	if a.DHCPPlugin != "" {
		return PodExternalDHCP
	}
	return a.AddressKind()
}

// WatchesPort reports whether the network's configuration makes the daemon watch a guest's port.
func (a *Add) WatchesPort() bool { return a.Conf.Learn != podnet.LearnOff || !a.GuestAsksServer() }

// HasProvisionalLease reports whether a DEL is to release a VM's lease unless the guest has used it by then. The node
// must be able to see any such use.
func (a *Add) HasProvisionalLease() bool {
	if !a.FirstLease || a.IsMigrationTarget() || a.Probe.Host != nil {
		return false
	}
	return a.WatchesPort() && !a.HasVF() && a.Conf.DHCP.Release != podnet.ReleaseNever
}

// IsMigrationTarget reports whether a running guest will migrate to the pod, with or without this NIC.
func (a *Add) IsMigrationTarget() bool { return a.Guest.Target || a.Guest.Migrating }

// StandsBy reports whether the port is to be enabled before the guest migrates to it. That needs a source pod of the same
// VM, a port on which the node hears the guest, and a physical network that learns where the guest is. A NIC that is new to
// the network has no other port there to wait for.
func (a *Add) StandsBy() bool {
	if a.Guest.NewToNetwork {
		return true
	}
	hasOwnSource := a.Guest.SourcePod != "" && a.Guest.SourceVM == a.Namespace+"/"+a.Guest.VM
	return a.Guest.Target && hasOwnSource && !a.HasVF() && !a.Segment().IsRouted()
}

// Guest holds what an ADD has learned about a VM, mostly from the VM's other pods.
type Guest struct {
	Workload
	// MAC is the NIC's MAC address, unless the pod asks for another one.
	MAC net.HardwareAddr
	// Entry is the annotation entry of the pod that the VM migrates from, and SourcePod is that pod's name. Both are
	// zero unless that pod is in this cluster and has the NIC on the same link. With NewToNetwork, Entry has the lease
	// that the ADD finds.
	Entry     podnet.Entry
	SourcePod string
	// SourceNADKey is the key of Entry.
	SourceNADKey string
	// SourceReachesSite says that the site answers the source node's probes, so that silence on this node means something.
	SourceReachesSite bool
	// SourceVM is the "namespace/name" of the VM that the guest migrates from: see Endpoint.SourceVM.
	SourceVM string
	// Target says that KubeVirt has made the pod for a migration that is under way. The NIC may be a new one.
	Target bool
	// NewToNetwork says that the Migrating guest uses the NIC on another link or with another plugin, so that there is no
	// lease to inherit.
	NewToNetwork bool
	// Absent says that the guest doesn't run in the pod yet: see podapi.Reader.GuestAbsent.
	Absent bool
}

// Workload is what the planning of an ADD needs to know about a pod.
type Workload struct {
	// VM is the name of the pod's virtual machine, or "" if it has none.
	VM string
	// Migrating says that the VM still runs elsewhere with this NIC, and will migrate to the pod.
	Migrating bool
}

// Prefer sets Preferred, unless the ADD has declined an address. The server has then refused the former address, or another host has
// taken that, and dnsmasq would lease it again if asked.
func (a *Add) Prefer(former netip.Addr) {
	if !a.Declined.IsValid() {
		a.Preferred = former
	}
}
