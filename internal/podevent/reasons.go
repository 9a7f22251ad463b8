// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podevent

// This file is the catalogue of reasons. "make generate" turns its comments into docs/reference/events.md, so they are
// Markdown, with links relative to that page. The comment of a group becomes a heading. The comment of a reason has
// its meaning, and then the fields Type (Status for a condition), Object and Remedy.

// Events of the node daemon.
const (
	// The pod or guest has a new address, or has regained an address.
	//
	// Type: Normal
	// Object: Pod
	// Remedy: Nothing, if the change was intended.
	DHCPAddressChanged = "DHCPAddressChanged"

	// The site doesn't answer [the node's probes](diagnostics.md#reachability). The Event is on the Node if that concerns all
	// its workloads in a subnet.
	//
	// Type: Warning
	// Object: Node, Pod
	// Remedy: The message has the cause, or what to rule out. `trace` also asks other nodes.
	SiteUnreachable = "SiteUnreachable"

	// The site answers small packets, but not those of the network's MTU. The message has the size that passes.
	//
	// Type: Warning
	// Object: Node
	// Remedy: Raise the MTU of the uplink, switch ports and gateway, or lower the network's `mtu`.
	LargePacketsLost = "LargePacketsLost"

	// Hosts on the VLAN answer the node's workloads, but their gateway doesn't.
	//
	// Type: Warning
	// Object: Node
	// Remedy: Check the gateway, and its address in the DHCP scope.
	GatewaySilent = "GatewaySilent"

	// The host that the node probes doesn't answer, but no workload is known to lose traffic. Without a router, that is the DHCP server.
	//
	// Type: Warning
	// Object: Node
	// Remedy: If the host is running, check the node's switch port.
	HostSilent = "HostSilent"

	// The site answers again.
	//
	// Type: Normal
	// Object: Node
	// Remedy: Nothing.
	SiteReachable = "SiteReachable"

	// Another host answers ARP for the workload's address, so either may lose traffic.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Find the host by the MAC address in the message. Change its address, or take that out of the DHCP pool and recreate the pod.
	DuplicateAddress = "DuplicateAddress"

	// Some [routes](../concepts/leases.md#routes) from the DHCP server were not installed. The message explains why.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: If a gateway is outside the subnet, configure the server to send an on-link route to it.
	DHCPRouteOmitted = "DHCPRouteOmitted"

	// The server's MTU exceeds the network's. Pods, and guests that OVN answers, keep the network's MTU. Other guests may
	// use the server's and lose large packets.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Raise `mtu` in the NAD, or lower option 26 on the server.
	DHCPMTUTooLarge = "DHCPMTUTooLarge"

	// The DHCP or DHCPv6 server sent a [value that the node can't use](replies.md). The lease and its other options
	// apply. The message shows the option's number and first bytes.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Correct the option on the server.
	DHCPOptionIgnored = "DHCPOptionIgnored"

	// The lease contains routes, servers or names that OVN can't pass to the guest. The message lists them.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Keep the server's options within the [limits](limits.md#numbers).
	DHCPOptionOmitted = "DHCPOptionOmitted"

	// The pod's interface had lost its address. The node daemon restored the address and its routes at a renewal.
	//
	// Type: Normal
	// Object: Pod
	// Remedy: Find the program that removed the address.
	DHCPAddressRestored = "DHCPAddressRestored"

	// The lease's mask, gateway, routes, MTU or DNS settings changed, or a different server renewed it. A running pod's
	// DNS configuration does not change.
	//
	// Type: Normal
	// Object: Pod
	// Remedy: If the new server is unexpected, find out why the previous server did not reply.
	DHCPLeaseChanged = "DHCPLeaseChanged"

	// A field of the pod's [network selection](configuration.md#pods) has no effect. The pod still starts. The controller
	// reports this too, for a field that no plugin of the NAD serves.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Remove or correct the field, or add the plugin that serves it to the NAD.
	NetworkSelectionIgnored = "NetworkSelectionIgnored"

	// The lease expired without a renewal, or the server rejected it. For a guest, the message says
	// [why the node no longer keeps the address](../concepts/virtual-machines.md#a-running-vm-keeps-its-address).
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Check the DHCP server and the path to it. When a server replies, the pod gets an address again, the same
	// one if possible.
	DHCPLeaseLost = "DHCPLeaseLost"

	// The lease could not be saved to disk. It stays in memory until the write succeeds.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Check the free space in `--state-dir` on the node.
	DHCPLeaseNotRecorded = "DHCPLeaseNotRecorded"

	// The pod lost an IPv6 address. The message lists the old and current addresses.
	//
	// Type: Normal
	// Object: Pod
	// Remedy: Unless the network was renumbered, check the router advertisements.
	IPv6AddressChanged = "IPv6AddressChanged"

	// Another host claims an IPv6 address derived from the pod's MAC address, so the pod does not use it. Or a guest
	// claimed an address that belongs to another host or MAC address, and OVN drops traffic from it.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Find the host that uses or answers for the MAC address. For a guest, configure a different address.
	IPv6AddressDuplicate = "IPv6AddressDuplicate"

	// The pod got a VF without an ownership check, because kubelet's PodResources socket was not found.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Mount kubelet's `pod-resources` directory in the node daemon, or set `--pod-resources`. An empty
	// `--pod-resources=` disables the check and this Event.
	DeviceOwnerUnchecked = "DeviceOwnerUnchecked"

	// The node has 200 or more ports on this VLAN, and the [port limit](limits.md#ports-per-node) is unknown, because
	// ovn-controller has not reported its version.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Check `--ovn-run-dir`, or set `--max-ports`.
	ManyPortsOnNode = "ManyPortsOnNode"

	// The node's `net.core.netdev_max_backlog` is [too small for its ports](limits.md#the-kernels-backlog), so pods can
	// miss broadcasts. The pod still starts.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Set the sysctl on the node to the value in the message.
	NodeBacklogTooSmall = "NodeBacklogTooSmall"

	// [Frames are dropped](../operations/troubleshooting.md#find-out-where-packets-are-dropped) because they have a VLAN tag, exceed a
	// rate limit, hide their headers, or advertise a router.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Follow the message.
	FramesDropped = "FramesDropped"

	// The kernel rejects some of [the node's filters](../concepts/node-filters.md#where-the-rules-apply) for the pod. The pod
	// runs without them.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Remove `hostUsers: false` from the pod, or give the node Linux 5.16 or later with nftables.
	FiltersNotInstalled = "FiltersNotInstalled"

	// The attachment's entry in the pod's annotation was changed or removed, and the node daemon restored it.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Find what changed it, such as a backup tool or another controller.
	PodNetworksRestored = "PodNetworksRestored"
)

// Events of the node daemon about VMs.
const (
	// The guest's address is still unconfirmed after a minute, so port security does not yet limit its port to that
	// address. The type is Normal if the guest has not tried to use the NIC, or [works without a lease](diagnostics.md#leases).
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Check that the guest runs a DHCP client. For an address that is configured in the guest,
	// [open a range to adoption](../guides/import-vms.md), [ask for it](../guides/static-addresses.md), or set
	// `learn: all` and run the controller with `--sb`. With a [VF](../guides/sr-iov.md), the node may not see the
	// guest's traffic.
	PortSecurityOpen = "PortSecurityOpen"

	// The pod or guest uses an address that it has not leased, that belongs to the gateway or server, or that is not a host
	// address. Or it keeps two leases.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Fix the guest's configuration. With `learn: all`, a guest can choose one free address in the subnet.
	PortSecurityDropped = "PortSecurityDropped"

	// The guest has adopted an address from a [static range](addresses.md#static-ranges). The message also names any
	// address that it has given up for it.
	//
	// Type: Normal
	// Object: Pod
	// Remedy: Nothing, if the guest should have this address.
	AddressAdopted = "AddressAdopted"

	// The guest uses an address that it can't adopt, so traffic from that address is dropped. The address is outside the
	// ranges that are open to the namespace, another host or VM has it, or the NIC or the namespace is at its limit.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Follow the message: give the guest another address, release the address of a stopped VM, or change the
	// [range](addresses.md#static-ranges).
	AddressNotAdopted = "AddressNotAdopted"

	// No DHCP server replied, so the VM
	// [started with its previous lease](../guides/dhcp-outages.md).
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Restore DHCP service before the lease expires.
	StartedOnStoredLease = "StartedOnStoredLease"

	// No DHCP server granted a lease, so the VM started without an address.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Check the DHCP server and the path to it.
	StartedWithoutLease = "StartedWithoutLease"

	// The lease obtained during the ADD expired before the guest used it. The type is Normal if the guest doesn't need it.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Check that the guest runs a DHCP client. See also [PortSecurityOpen](#portsecurityopen).
	DHCPProbeExpired = "DHCPProbeExpired"

	// The server won't give a pod, guest or station its address any more, or another host has it. The message says which.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Reserve the address on the server before the lease ends, or let the guest's DHCP client get another.
	DHCPRenewalEnded = "DHCPRenewalEnded"

	// A guest or a station has stopped using its leased address, so the node keeps no lease for it.
	//
	// Type: Normal
	// Object: Pod
	// Remedy: Nothing.
	DHCPLeaseGivenUp = "DHCPLeaseGivenUp"

	// The server gave the guest another address than the ADD, and may treat them as different clients. Or the ADD did not get the VM's previous address, and
	// the port can't follow the guest.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Change the [server's configuration](dhcp-servers.md#if-the-guest-takes-another-lease) or
	// `ipam.guestClientID`.
	DHCPClientIDDiffers = "DHCPClientIDDiffers"

	// A server gave the guest the gateway's address, its own address or an invalid host address. Or the guest's address
	// changed more than six times in a minute. Or an ACK
	// [may be the answer to an INFORM](dhcp-servers.md#exchanges-that-the-port-follows).
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Check the server's configuration, and look for a second server.
	DHCPAddressRefused = "DHCPAddressRefused"

	// The NAD sets `ipam.borrowVF: always`, but the SR-IOV Network Operator manages the VF, or may. The node asked
	// through its own port.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Remove the setting, or [allow it on the node](../guides/sr-iov.md#choose-whether-a-vf-is-borrowed).
	VFNotBorrowed = "VFNotBorrowed"

	// After 30 seconds, no bridge connects the pod's interface to the guest.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Use a supported [binding](../reference/kubevirt.md#bindings).
	GuestNotConnected = "GuestNotConnected"

	// The NIC is on the default network, where KubeVirt does not pass on `macAddress`.
	//
	// Type: Normal
	// Object: Pod
	// Remedy: If the NIC has a `macAddress`, remove it, set it to the address in the message, or use a secondary network.
	GuestMACAssumed = "GuestMACAssumed"

	// OVN drops frames that the pod or guest sends from another MAC address, and ARP that names one.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Look for a bridge, bond or nested VM in the guest. Those that use DHCP can be granted
	// [stations](../guides/appliances.md#bridge-further-stations).
	ForeignMACDropped = "ForeignMACDropped"

	// OVN drops frames from a virtual MAC address of VRRP or CARP that is not granted.
	// With a grant, OVN before 26.03 still drops ARP that has the address only inside.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: [Ask for the address](../guides/appliances.md#share-a-virtual-mac-address), or
	// [remove `use_vmac`](../guides/virtual-ips.md#a-virtual-mac-address-needs-a-grant) from `keepalived.conf`.
	VirtualMACDropped = "VirtualMACDropped"

	// A further station behind the guest's NIC has got a lease.
	//
	// Type: Normal
	// Object: Pod
	// Remedy: Nothing, if the guest should have this station.
	StationLeased = "StationLeased"

	// A further station behind the guest's NIC can't use the network any more, because its lease has ended, it no
	// longer answers, or it has moved to another NIC. Its next DHCP message admits it again.
	//
	// Type: Normal
	// Object: Pod
	// Remedy: Nothing, if the station was stopped or has failed over.
	StationRemoved = "StationRemoved"

	// OVN drops the frames of a further station behind the guest's NIC. The NIC has as many stations as are granted,
	// or another port or host has the station's MAC address.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Follow the message: give the station another MAC address, or have a cluster administrator raise `stations`.
	StationRejected = "StationRejected"

	// OVN drops packets that the pod or guest forwards for other addresses.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: If it is a router, have a cluster administrator [grant `routedPrefixes`](../guides/appliances.md#forward-packets), and ask for them with the
	// annotation `ovn-dhcp-ipam/appliance`. Otherwise let it translate the addresses (NAT).
	ForwardedTrafficDropped = "ForwardedTrafficDropped"

	// OVN drops the guest's replies to DHCP clients.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: If the guest should be a DHCP server, give it the [role](../guides/appliances.md#serve-or-relay-dhcp).
	DHCPServerBlocked = "DHCPServerBlocked"

	// The pod or guest serves or relays DHCP, or asks for the lease of another MAC address. These messages are
	// [dropped](../concepts/node-filters.md#messages-to-dhcp-servers).
	//
	// Type: Warning
	// Object: Pod
	// Remedy: If you trust the workload, give it the [role](../guides/appliances.md#serve-or-relay-dhcp).
	DHCPMessageDropped = "DHCPMessageDropped"

	// The node daemon's container doesn't mount the directory of the pod's network namespace. The daemon is not ready, and
	// doesn't renew the pod's lease.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Before the lease ends, set [`paths.netns`](chart-values.md) to the directory in the message, or roll back.
	NetworkNamespaceNotMounted = "NetworkNamespaceNotMounted"

	// The guest sends more DHCP or ARP frames than the node inspects. Address changes may be detected late.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Find the source of the traffic in the guest.
	GuestFloods = "GuestFloods"

	// A VM has a static address on a [layer2 network](../guides/layer2.md#limits), where OVN doesn't answer its DHCP
	// client.
	//
	// Type: Normal
	// Object: Pod
	// Remedy: Configure the address inside the guest.
	StaticAddressNotOffered = "StaticAddressNotOffered"

	// With `ipam.answer: ovn`, the VM started on a lease shorter than 10 minutes.
	//
	// Type: Normal
	// Object: Pod
	// Remedy: Nothing, if this is the first lease from a
	// [failover pair](../concepts/leases.md#relays-and-failover-pairs). Otherwise, raise the server's lease time.
	DHCPLeaseShort = "DHCPLeaseShort"
)

// Events of the controller about pods.
const (
	// The pod's annotation or its entry can't be parsed. Existing OVN rows are kept. On a policy or NetworkQoS, it means
	// that the object selects pods that were attached without IPAM.
	//
	// Type: Warning
	// Object: Pod, MultiNetworkPolicy, NetworkQoS
	// Remedy: Find what wrote the annotation. Recreate the pod to reset it.
	InvalidAnnotation = "InvalidAnnotation"

	// The NAD that the object refers to is missing or rejected, or the zone has no nodes. A pod's existing OVN rows are
	// kept. On a Service, the NAD is missing, invalid or not a DHCP network, and no addresses are added.
	//
	// Type: Warning
	// Object: Pod, MultiNetworkPolicy, NetworkQoS, Service
	// Remedy: Check the NAD's name and Events.
	NetworkUnusable = "NetworkUnusable"

	// On a pod, two attachments would have the same port name. On a NAD, the switch or port names would collide with
	// those of another network or NAD, or the network belongs to OVN-Kubernetes or to a controller with a different
	// plugin type.
	//
	// Type: Warning
	// Object: Pod, NetworkAttachmentDefinition
	// Remedy: Rename the network or one of the NADs. `a-b` and `a.b` map to the same name in OVN.
	NameCollision = "NameCollision"

	// The port was not created, because a node or another port on the VLAN or layer2 network has its MAC address, or that
	// is granted as a virtual MAC address. The node daemon reports this too, when it removes a pod's interface because the
	// gateway or a DHCP server turned out to have that MAC address.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Change or remove `mac` in the network selection, or `macAddress` in the VM, of this pod or the one that the message names.
	MACAddressInUse = "MACAddressInUse"

	// The port was not created, because another port on the VLAN or layer2 network has its DHCP client identifier.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Use `fromArg` in the NAD's `ipam.provide` to give each pod its own identifier.
	DHCPClientIDInUse = "DHCPClientIDInUse"

	// A node or another pod has this pod's address, so OVN doesn't let this pod use it. A node wins, then a confirmed lease; otherwise the
	// address stays where it is.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Check the DHCP server, keep the nodes' addresses out of its pool, and look for a guest with a static address.
	AddressInUse = "AddressInUse"

	// Another pod also claims this pod's address. This pod keeps it, and the other one gets
	// [AddressInUse](#addressinuse). Pods of two networks on one VLAN that already run with one MAC or IP address both keep it.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Check the DHCP server, keep the nodes' addresses out of its pool, and look for a guest with a static address.
	AddressContested = "AddressContested"

	// An address that the guest claimed through ARP or neighbor discovery was rejected. On [layer2](../guides/layer2.md),
	// also a lease of the router's address or outside `subnets`. The message explains why.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Fix the guest's configuration, or the server's pool.
	AddressRefused = "AddressRefused"

	// The pod has an address from a static range that the controller has not granted to it, or a granted address or
	// privilege that the ranges no longer allow. It keeps them. Or it is a router with an address in a subnet that the
	// ranges don't name.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: [Correct the ranges](../guides/static-addresses.md#change-or-withdraw-a-range), or
	// [name the router's subnet](../guides/appliances.md#forward-packets).
	StaticRangeMismatch = "StaticRangeMismatch"

	// IPv4 or IPv6 was turned off in the network after the pod had started, so OVN drops its addresses of that family.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Undo the change of `ipam.ipv4` or `ipam.ipv6`, or restart the workload.
	IPFamilyTurnedOff = "IPFamilyTurnedOff"

	// The controller can't read or write the record of an adopted address, and retries. Until it succeeds, the guest
	// can't adopt an address. It keeps those that it has. While the records can't be read, no pod gets a further address
	// of a range that is open to adoption.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Check that the controller may watch, create, update and delete Leases in its namespace.
	AdoptionNotRecorded = "AdoptionNotRecorded"

	// The guest uses more than 16 addresses. Its ARP traffic is ignored for five minutes. `status` also gives this reason for a [full port in audit mode](../reference/audit-mode.md#further-mac-addresses).
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Fix the guest's configuration.
	TooManyAddresses = "TooManyAddresses"

	// OVN did not bind the port within ten seconds, or bound it to the wrong chassis.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Run `trace`, which detects a deleted OVS port. Otherwise check ovn-controller on the node, its `system-id`,
	// and the node's `k8s.ovn.org/node-chassis-id` annotation. Look for a second OVS port with the same `iface-id`.
	PortNotBound = "PortNotBound"

	// The network has [as many ports as OVN allows](limits.md#ports-per-network).
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Remove `vxlan` from `ovn-encap-type` on every chassis, or use another network.
	TunnelKeysExhausted = "TunnelKeysExhausted"

	// The northbound database rejected the object's rows, or already has rows with those names.
	//
	// Type: Warning
	// Object: Pod, NetworkAttachmentDefinition, MultiNetworkPolicy, NetworkQoS
	// Remedy: Fix the cause given in the message. The controller retries.
	NorthboundRefused = "NorthboundRefused"

	// A bug stopped the work on this object. Its rows stay as they are, but a policy allows nothing and a grant is void.
	// On a node, the work on one interface has failed, and is repeated.
	//
	// Type: Warning
	// Object: Pod, NetworkAttachmentDefinition, MultiNetworkPolicy, NetworkQoS, NetworkGrant, ClusterUserDefinedNetwork, Namespace, Node, Service
	// Remedy: Report the stack from the daemon's log. Undo the object's last change: a change of its spec makes the daemon try again.
	InternalError = "InternalError"
)

// Events of the controller about networks and policies.
const (
	// The keys or annotations in the message have no effect, or not the intended one. The network still works.
	//
	// Type: Warning
	// Object: NetworkAttachmentDefinition
	// Remedy: Delete or [correct](configuration.md#misspelled-and-unknown-keys) them.
	UnknownNetworkConfigKey = "UnknownNetworkConfigKey"

	// The network names another [resource](../guides/scheduling.md) than that of its own VLAN, for example after an edit of the VLAN.
	// New workloads and migrations may stay pending. Running workloads are not affected.
	//
	// Type: Warning
	// Object: NetworkAttachmentDefinition
	// Remedy: Put the name from the message into the annotation, on the ClusterUserDefinedNetwork if there is one. Then recreate the pending pods.
	WrongResourceName = "WrongResourceName"

	// A grant of static ranges or privileges is invalid, and [has no effect](grants.md#mistakes). Other grants still work.
	//
	// Type: Warning
	// Object: NetworkGrant, ClusterUserDefinedNetwork
	// Remedy: Correct the field that the message names.
	InvalidGrant = "InvalidGrant"

	// A grant names a namespace that doesn't exist, and another one has a similar name. The grant still works for its other namespaces.
	//
	// Type: Warning
	// Object: NetworkGrant, ClusterUserDefinedNetwork
	// Remedy: Correct the name, or create the namespace.
	UnknownNamespace = "UnknownNamespace"

	// The NAD of a DHCP network has another `type` than this installation serves, and no other controller has set the network
	// up in OVN. The Event comes after 10 seconds, or after a minute for OVN-Kubernetes' type.
	//
	// Type: Warning
	// Object: NetworkAttachmentDefinition
	// Remedy: Change `type` to the one in the message. If the NAD is meant for another controller, check that one.
	WrongPluginType = "WrongPluginType"

	// A node in `ipam.relay.nodes` does not exist. The network works if another gateway node does.
	//
	// Type: Warning
	// Object: NetworkAttachmentDefinition
	// Remedy: Correct the [list](../concepts/layer2.md#gateway-nodes-and-failover).
	UnknownGatewayNode = "UnknownGatewayNode"

	// A node in `ipam.relay.nodes` has no bridge mapping for the uplink. The network works if another gateway node does.
	//
	// Type: Warning
	// Object: NetworkAttachmentDefinition
	// Remedy: Add the physical network to the node's `ovn-bridge-mappings`.
	UnmappedGatewayNode = "UnmappedGatewayNode"

	// The JSON or a field is invalid, a key is misspelled or misplaced, or the cluster
	// [can't have layer2 networks](../guides/layer2.md#limits). Existing ports are kept.
	//
	// Type: Warning
	// Object: NetworkAttachmentDefinition
	// Remedy: Correct the [field](configuration.md#network-configuration) named in the message.
	InvalidNetworkConfig = "InvalidNetworkConfig"

	// Another NAD defines the same network differently, the NADs of the network's running pods disagree, or `topology`
	// has changed while the network has pods. Or `name` has changed while the NAD's pods have granted addresses or privileges.
	// Or another layer2 network has the same addresses or tunnel key.
	//
	// Type: Warning
	// Object: NetworkAttachmentDefinition
	// Remedy: Apply the settings in the message to all NADs of the network, or change this NAD's `name`.
	ConflictingNetworkConfig = "ConflictingNetworkConfig"

	// The policy is invalid. See [Policies](../guides/policies.md) for what is enforced until you fix it.
	//
	// Type: Warning
	// Object: MultiNetworkPolicy
	// Remedy: Correct the field named in the message.
	InvalidPolicy = "InvalidPolicy"

	// The object is invalid and has no effect, or is too large for some of its networks.
	//
	// Type: Warning
	// Object: NetworkQoS
	// Remedy: Correct the field named in the message.
	InvalidNetworkQoS = "InvalidNetworkQoS"

	// The annotation `k8s.ovn.org/acl-logging` has a mistake. The message says what is not logged. Policies are still
	// enforced.
	//
	// Type: Warning
	// Object: Namespace
	// Remedy: Correct the [annotation](../guides/policy-logging.md#what-can-go-wrong).
	InvalidACLLogging = "InvalidACLLogging"
)

// Events about Services.
const (
	// An annotation is missing or invalid, or the Service has `spec.selector` or the type `ExternalName`.
	//
	// Type: Warning
	// Object: Service
	// Remedy: Correct the field named in the message. To remove `spec.selector`, create the Service again.
	InvalidService = "InvalidService"

	// The API server refused an EndpointSlice, for example because of a quota.
	//
	// Type: Warning
	// Object: Service
	// Remedy: Fix the cause given in the message. The writer retries.
	EndpointsNotWritten = "EndpointsNotWritten"
)

// Problems that status shows, and that have no Event.
const (
	// The pod's interface or its Open vSwitch port is down, gone or changed, or OVN has not installed the port. Or no
	// bridge connects the interface to the guest.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Run `trace`. Undo the change, or recreate the pod.
	InterfaceBroken = "InterfaceBroken"

	// The node can't send the request that renews the lease, so the pod loses its address when the lease expires. The DHCP
	// server is not the cause.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Fix the cause given in the message. "No buffer space available" usually means that a filter in the pod drops the request.
	RenewalNotSent = "RenewalNotSent"

	// [Requests to renew a lease get no answer](diagnostics.md#leases). The workload still has its address. This is only a note while
	// rebinding may still succeed.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Before the lease ends, check the DHCP server and the path to it.
	DHCPRenewalUnanswered = "DHCPRenewalUnanswered"

	// A guest or station keeps asking for a lease, and gets none. This is only a note if the NIC
	// [works without](diagnostics.md#leases).
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Run `trace`, and look for the MAC address in the DHCP server's log.
	DHCPNoLease = "DHCPNoLease"

	// A guest's lease has ended, and its DHCP server doesn't answer the node. The guest keeps its address meanwhile.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Check the DHCP server and the path to it.
	DHCPLeaseOverdue = "DHCPLeaseOverdue"

	// The pod's node has no bridge for the network's physical network.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Add the physical network to the node's `ovn-bridge-mappings`.
	NoBridgeMapping = "NoBridgeMapping"

	// No gateway node of the layer2 network is ready and has both a chassis and a bridge mapping, so pods can't reach the site.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Correct `ipam.relay.nodes`, or check those nodes, their ovn-controller and their `ovn-bridge-mappings`.
	NoGatewayNode = "NoGatewayNode"

	// The pod selects a NAD that doesn't exist.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Create the NAD, or correct the pod's network selection.
	NetworkNotFound = "NetworkNotFound"

	// With `--objects`, the pod's ADD has failed or is yet to come.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Run `trace`.
	NotAttached = "NotAttached"

	// The pod's node has no node daemon that is ready, so leases may not be renewed.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Read the log and the Events of the node daemon's pod. If the node has none, check the DaemonSet's node selector and tolerations.
	NodeDaemonNotReady = "NodeDaemonNotReady"

	// The controller that serves the pod's node is down or not ready, so OVN may not be updated.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: Read the log and the Events of the controller's pod, and check its connection to the northbound database.
	ControllerNotReady = "ControllerNotReady"
)

// Events of Kubernetes.
const (
	// The kubelet reports this when the ADD of any CNI plugin has failed. The message contains the error.
	//
	// Type: Warning
	// Object: Pod
	// Remedy: [Look up the error](errors.md), or run `trace`.
	FailedCreatePodSandBox = "FailedCreatePodSandBox"
)

// The NetworkCreated condition.
const (
	// Every selected namespace has its NAD.
	//
	// Status: True
	// Object: ClusterUserDefinedNetwork
	// Remedy: Nothing.
	NetworkAttachmentDefinitionCreated = "NetworkAttachmentDefinitionCreated"

	// A NAD was deleted and has not been recreated yet.
	//
	// Status: False
	// Object: ClusterUserDefinedNetwork
	// Remedy: Delete the pods that use it, then briefly exclude its namespace from `namespaceSelector`.
	NetworkAttachmentDefinitionDeleted = "NetworkAttachmentDefinitionDeleted"

	// A NAD can't be created or updated.
	//
	// Status: False
	// Object: ClusterUserDefinedNetwork
	// Remedy: Read the message. Usually, an unrelated NAD already has that name.
	NetworkAttachmentDefinitionSyncError = "NetworkAttachmentDefinitionSyncError"

	// ovn-dhcp-ipam does not support this kind of network.
	//
	// Status: False
	// Object: ClusterUserDefinedNetwork
	// Remedy: Use the `Localnet` topology with `ipam.mode: DHCP`, or a NAD for a [layer2 network](../guides/layer2.md).
	// Other networks need OVN-Kubernetes.
	NetworkNotServed = "NetworkNotServed"
)

// The condition of policies and QoS.
const (
	// The rules are in OVN's northbound database. Those of a NetworkQoS are there only while a selected pod has an
	// address.
	//
	// Status: True
	// Object: MultiNetworkPolicy, NetworkQoS
	// Remedy: Nothing.
	Success = "Success"

	// The object has a problem. The message lists the reason and the message of each of its Events.
	//
	// Status: False
	// Object: MultiNetworkPolicy, NetworkQoS
	// Remedy: Look up those reasons on this page.
	Failed = "Failed"
)

// The Ready condition of a NetworkGrant.
const (
	// The grant is in effect. The message names its namespaces, and those of them that don't exist. It also says if
	// audit mode selects no workload.
	//
	// Status: True
	// Object: NetworkGrant
	// Remedy: Nothing.
	Granted = "Granted"

	// The grant has a mistake that the API server can't find.
	//
	// Status: False
	// Object: NetworkGrant
	// Remedy: Correct the field that the message names.
	InvalidSpec = "InvalidSpec"

	// No NAD defines the grant's network, or the NAD that it names doesn't.
	//
	// Status: False
	// Object: NetworkGrant
	// Remedy: Create the network, or [correct its name](grants.md#name-the-network).
	UnknownNetwork = "UnknownNetwork"

	// The grant [contradicts](grants.md#mistakes) one that takes precedence, the annotation or the flag.
	//
	// Status: False
	// Object: NetworkGrant
	// Remedy: Correct one of the two.
	ConflictingGrant = "ConflictingGrant"
)
