// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package finding

import "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"

var portEvents = []Row{{
	Reason: podevent.InvalidAnnotation, Subject: Workload, Impact: AtRisk, Event: "Warning", On: "Pod, MultiNetworkPolicy, NetworkQoS",
	Place: PlaceCall, Rechecked: ByController, breaks: theUpdates,
	Meaning: "The controller can't read a pod's addresses from its `pod-networks` annotation.",
	Remedy:  "Find what wrote the pod's `pod-networks` annotation, and recreate the pod to reset it.",
}, {
	Reason: podevent.NetworkUnusable, Subject: Network, Impact: AtRisk, Event: "Warning", On: "Pod, MultiNetworkPolicy, NetworkQoS, Service",
	Place: PlaceNetwork, Rechecked: ByController, breaks: theUpdates, followsFrom: theUpdates, Traits: TenantInput,
	Meaning: "The object refers to a NAD that is missing or invalid. Running pods keep their interfaces.",
	Remedy:  "If the NAD is rejected, correct the setting that the message names. If it doesn't exist, create it, or correct its name in the object that has the Event.",
}, {
	Reason: podevent.NoNodeSubnet, Subject: Workload, Impact: Outage, Event: "Warning", On: "Pod",
	Place: PlacePort, Rechecked: ByController, breaks: thePort | theRow,
	Meaning: "The pod can't start, because its node has no subnet on a layer3 network, or because the pod's NAD names one that the node can't have.",
	Remedy:  "[Add or correct the node's subnet](../guides/layer3.md#add-or-remove-a-node) in `ipam.relay.nodeSubnets`, or run the pod on another node.",
}, {
	Reason: podevent.NameCollision, Subject: Workload, Impact: Outage, Event: "Warning", On: "Pod, NetworkAttachmentDefinition",
	Place: PlacePort, Rechecked: ByController, breaks: theUpdates | thePort | theRow, Traits: TenantInput,
	Meaning: "Two networks or two pod interfaces would get the same name in OVN, for example because one is called `a-b` and the other `a.b`.",
	Remedy:  "Rename the newer of the networks or NADs whose names collide.",
}, {
	Reason: podevent.MACAddressInUse, Subject: Workload, Impact: Outage, Event: "Warning", On: "Pod",
	Place: PlacePort, Rechecked: ByController, Traits: TenantInput | LacksAddress, breaks: thePort | theRow | theIdentity,
	Meaning:     "The pod can't use the network, because its MAC address belongs to another pod or host.",
	Remedy:      "Change or remove `mac` in the pod's annotation `k8s.v1.cni.cncf.io/networks`. If a rolling update duplicated the MAC address, set the Deployment's `strategy.type` to `Recreate`.",
	GuestRemedy: "Change or remove `macAddress` in the VM, and in the template of its VirtualMachinePool if it has one. Then restart the VM. If the VM is a copy that replaces a running host, stop that host instead.",
}, {
	Reason: podevent.DHCPClientIDInUse, Subject: Workload, Impact: Outage, Event: "Warning", On: "Pod",
	Place: PlacePort, Rechecked: ByController, breaks: thePort | theRow | theIdentity,
	Meaning:     "Another workload on the network has the same DHCP client identifier. A pod then can't start, and a VM can't use the other's leased address.",
	Remedy:      "Use `fromArg` in the NAD's `ipam.provide` to give each pod its own DHCP client identifier. If a rolling update duplicated the client identifier, set the Deployment's `strategy.type` to `Recreate`.",
	GuestRemedy: "Give a [cloned VM's guest](../guides/virtual-machines.md#clone-a-vm) a new machine-id or DUID, and restart the guest.",
}, {
	Reason: podevent.AddressInUse, Subject: Workload, Impact: Outage, Event: "Warning", On: "Pod",
	Place: PlaceAddress, Rechecked: ByController, breaks: theAddress,
	Meaning: "The pod can't use its IP address, because a node or another pod [owns that address](grants.md#who-owns-an-address), or another host [answers for it](../concepts/leases.md#detect-address-conflicts).",
	Remedy: "If you have [moved a DHCP reservation](../guides/fixed-address.md#move-a-reservation) to this pod, restart the pod or VM that had the address before. " +
		"Check that the DHCP server's pool contains no address of a node, and no static address of a guest or another host.",
}, {
	Reason: podevent.AddressHeldInOtherZone, Subject: Workload, Impact: Outage, Event: "Warning", On: "Pod",
	Place: PlaceAddress, Rechecked: ByController, breaks: theAddress | theIdentity,
	Meaning: "The pod waits for its leased address, because another OVN zone still lets a VM send from it. This lasts only while the controller of that zone is down or has been rolled back.",
	Remedy:  "Start or upgrade the controller for the node in the message, or stop the VM that had the address.",
}, {
	Reason: podevent.AddressContested, Subject: Workload, Impact: Advice, Event: "Warning", On: "Pod",
	Meaning: "Two pods claim the same IP address. The pod with this Event keeps the address, and [the other pod](#addressinuse) can't use it.",
	Remedy:  "Check whether the other pod runs a [cloned VM](../guides/virtual-machines.md#clone-a-vm) or a guest with a static address, and keep the nodes' addresses out of the DHCP pool.",
}, {
	Reason: podevent.AddressRefused, Subject: Workload, Impact: Outage, Event: "Warning", On: "Pod",
	Place: PlaceAddress, Rechecked: ByController, breaks: theAddress,
	Meaning: "The controller has rejected the address of a pod or VM, for example a lease outside the `subnets` of a [layer2 network](../guides/layer2.md).",
	Remedy:  "Correct the workload's static address, or the DHCP server's pool.",
}, {
	Reason: podevent.StaticRangeMismatch, Subject: Workload, Impact: Advice, Event: "Warning", On: "Pod",
	Meaning: "A running pod has an address, or a privilege such as routing, that no NetworkGrant allows, so its next start may fail.",
	Remedy: "[Make a NetworkGrant allow](../guides/static-addresses.md#change-or-withdraw-a-range) what the running pod uses. " +
		"If the pod acts as a router, [list every subnet of the VLAN](../guides/appliances.md#forward-packets) in its NetworkGrant.",
}, {
	Reason: podevent.IPFamilyTurnedOff, Subject: Workload, Impact: Outage, Event: "Warning", On: "Pod",
	Place: PlacePort, Rechecked: ByController, breaks: thePort,
	Meaning: "OVN drops a running pod's IPv4 or IPv6 packets, because that IP version was turned off in the NAD.",
	Remedy:  "Turn `ipam.ipv4` or `ipam.ipv6` back on in the NAD, or restart the workload.",
}, {
	Reason: podevent.AdoptionNotRecorded, Subject: Workload, Impact: AtRisk, Event: "Warning", On: "Pod",
	Place: PlacePort, Rechecked: ByController, breaks: theAddress,
	Meaning: "The controller can't record the static addresses of [imported VMs](../guides/import-vms.md) in Kubernetes, so new pods and VMs may be refused static addresses.",
	Remedy:  "Check that the controller may watch, create, update and delete Leases in its namespace.",
}, {
	Reason: podevent.TooManyAddresses, Subject: Workload, Impact: Advice, Event: "Warning", On: "Pod",
	Meaning: "A VM uses more than 16 IP addresses or, in audit mode, [too many MAC addresses](../guides/audit-mode.md#further-mac-addresses).",
	Remedy:  "Reduce the number of addresses that the guest uses.",
}, {
	Reason: podevent.PortNotBound, Subject: Workload, Impact: Outage, Event: "Warning", On: "Pod",
	Place: PlaceBinding, Rechecked: ByController, breaks: thePort, followsFrom: theUpdates | thePort,
	Meaning: "OVN has not activated the pod's port on its node.",
	Remedy:  "Check that ovn-controller is running on the node, and read its log. Open vSwitch's `system-id` must be the node's name, or the value of the Node's annotation `k8s.ovn.org/node-chassis-id`.",
}, {
	Reason: podevent.TunnelKeysExhausted, Subject: Workload, Impact: Outage, Event: "Warning", On: "Pod",
	Place: PlacePort, Rechecked: ByController, breaks: thePort | theRow,
	Meaning: "The network has [as many ports as OVN allows](limits.md#ports-per-network).",
	Remedy:  "Put new pods on a network that has free ports. To raise OVN's limit of ports per network, remove `vxlan` from every node's `ovn-encap-type`.",
}, {
	Reason: podevent.NorthboundRefused, Subject: Workload, Impact: Outage, Event: "Warning", On: "Pod, NetworkAttachmentDefinition, MultiNetworkPolicy, NetworkQoS",
	Place: PlacePort, Rechecked: ByController, breaks: thePort | theRow,
	Meaning: "OVN's northbound database has rejected the controller's changes for the object.",
	Remedy:  "Fix the database error that the message quotes.",
}, {
	Reason: podevent.InternalError, Subject: Workload, Impact: AtRisk, Event: "Warning", On: "Pod, NetworkAttachmentDefinition, MultiNetworkPolicy, NetworkQoS, NetworkGrant, ClusterUserDefinedNetwork, Namespace, Node, Service",
	Place: PlacePort, Rechecked: ByController, Traits: Incident, breaks: theUpdates,
	Meaning: "A bug in ovn-dhcp-ipam keeps a daemon from processing the object. A policy that can't be processed allows no traffic, and a NetworkGrant that can't be processed has no effect.",
	Remedy:  "Report the bug with the stack trace from the daemon's log, and undo the object's last change.",
}}

var networkEvents = []Row{{
	Reason: podevent.UnknownNetworkConfigKey, Subject: Network, Impact: Advice, Event: "Warning", On: "NetworkAttachmentDefinition",
	Meaning: "The network works, but some keys or annotations of its NAD don't have the intended effect.",
	Remedy:  "Delete or [correct](configuration.md#misspelled-and-unknown-keys) the NAD's keys that the message names.",
}, {
	Reason: podevent.WrongResourceName, Subject: Network, Impact: AtRisk, Event: "Warning", On: "NetworkAttachmentDefinition", Traits: TenantInput,
	Meaning: "The NAD's `resourceName` annotation names the [extended resource](../guides/scheduling.md) of another VLAN, so new pods may stay pending.",
	Remedy:  "Set the NAD's `resourceName` annotation to the name in the message. If a ClusterUserDefinedNetwork created the NAD, set `resourceName` in that object's annotations. Then recreate the pending pods.",
}, {
	Reason: podevent.InvalidGrant, Subject: Grant, Impact: AtRisk, Event: "Warning", On: "NetworkGrant, ClusterUserDefinedNetwork",
	Meaning: "A NetworkGrant or a range of static addresses is invalid, and [has no effect](grants.md#mistakes).",
	Remedy:  "Correct the field that the message names.",
}, {
	Reason: podevent.UnknownNamespace, Subject: Grant, Impact: Advice, Event: "Warning", On: "NetworkGrant, ClusterUserDefinedNetwork",
	Meaning: "A NetworkGrant names a namespace that doesn't exist and looks misspelled.",
	Remedy:  "Correct the namespace's name in the NetworkGrant, or create the namespace.",
}, {
	Reason: podevent.WrongPluginType, Subject: Network, Impact: AtRisk, Event: "Warning", On: "NetworkAttachmentDefinition",
	Traits: TenantInput | BlocksStarts, breaks: theUpdates,
	Meaning: "The NAD has a plugin `type` that this installation of ovn-dhcp-ipam doesn't serve.",
	Remedy:  "Change the NAD's `type` to the one in the message. If the NAD belongs to another network plugin, check that plugin's controller.",
}, {
	Reason: podevent.UnknownGatewayNode, Subject: Network, Impact: AtRisk, Event: "Warning", On: "NetworkAttachmentDefinition", Traits: TenantInput,
	Meaning: "A node in the NAD's `ipam.relay.nodes` doesn't exist.",
	Remedy:  "Correct the [list of gateway nodes](../guides/layer2.md#gateway-nodes-and-failover) in the NAD.",
}, {
	Reason: podevent.UnmappedGatewayNode, Subject: Network, Impact: AtRisk, Event: "Warning", On: "NetworkAttachmentDefinition",
	Meaning: "A node in the NAD's `ipam.relay.nodes` has no bridge for the physical network.",
	Remedy:  "Add the physical network to the node's `ovn-bridge-mappings`.",
}, {
	Reason: podevent.InvalidNetworkConfig, Subject: Network, Impact: AtRisk, Event: "Warning", On: "NetworkAttachmentDefinition",
	Place: PlaceNetwork, Traits: TenantInput | BlocksStarts, breaks: theUpdates,
	Meaning: "The NAD's configuration is invalid, for example because of a misspelled key. Running pods keep their interfaces.",
	Remedy:  "Correct the [field](configuration.md#network-configuration) named in the message.",
}, {
	Reason: podevent.ConflictingNetworkConfig, Subject: Network, Impact: AtRisk, Event: "Warning", On: "NetworkAttachmentDefinition", Traits: TenantInput,
	breaks:  theUpdates,
	Meaning: "The NAD conflicts with another NAD or with running pods, for example because two NADs define the same network with different settings.",
	Remedy:  "If the message is about a node's subnet, correct that subnet in the NAD's `ipam.relay.nodeSubnets`; otherwise give all NADs of the network the same settings, or change the network's `name` in the conflicting NAD.",
}, {
	Reason: podevent.InvalidPolicy, Subject: Policy, Impact: AtRisk, Event: "Warning", On: "MultiNetworkPolicy", Traits: TenantInput,
	Meaning: "The [MultiNetworkPolicy](../guides/policies.md) is invalid.",
	Remedy:  "Correct the field named in the message.",
}, {
	Reason: podevent.InvalidNetworkQoS, Subject: Policy, Impact: AtRisk, Event: "Warning", On: "NetworkQoS", Traits: TenantInput,
	Meaning: "The NetworkQoS is invalid and has no effect, or is too large for some of its networks.",
	Remedy:  "Correct the field named in the message.",
}, {
	Reason: podevent.InvalidACLLogging, Subject: Policy, Impact: Advice, Event: "Warning", On: "Namespace",
	Meaning: "The namespace's annotation `k8s.ovn.org/acl-logging` is invalid. Policies are still enforced.",
	Remedy:  "Correct the namespace's [logging annotation](../guides/policies.md#if-lines-are-missing).",
}}

var serviceEvents = []Row{{
	Reason: podevent.InvalidService, Event: "Warning", On: "Service",
	Meaning: "A Service for a DHCP network has a missing or invalid annotation, a `spec.selector`, or the type `ExternalName`.",
	Remedy:  "Correct the field named in the message. To remove a Service's `spec.selector`, delete the Service and create it again.",
}, {
	Reason: podevent.EndpointsNotWritten, Event: "Warning", On: "Service",
	Meaning: "The API server refused to store an EndpointSlice of the Service, for example because of a quota.",
	Remedy:  "Fix the API error that the message quotes.",
}}
