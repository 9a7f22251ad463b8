// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package finding

import "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"

var nodeEvents = []Row{{
	Reason: podevent.DHCPServerSilent, Subject: Segment, Impact: Outage, Event: "Warning", On: "Pod",
	Place: PlaceServer, Rechecked: ByNode, breaks: theServer, followsFrom: onTheNode | theWay,
	Meaning: "[No DHCP server answers](diagnostics.md#why-no-dhcp-server-answers) on the pod's network.",
	Remedy:  "Check the DHCP server, its relay and the node's switch port. If the network has never worked, check its `vlanID`.",
}, {
	Reason: podevent.NoDHCPOffer, Subject: Segment, Impact: Outage, Event: "Warning", On: "Pod",
	Place: PlaceServer, Rechecked: ByNode, breaks: theServer, followsFrom: onTheNode | theWay,
	Meaning: "The DHCP server answers the node, but offers no address to a new pod or VM.",
	Remedy:  "Look for the workload's MAC address in the DHCP server's log. Enlarge a full DHCP pool, or register the MAC address if the server serves only known clients. If a reserved address is still leased to an old client, delete that lease.",
}, {
	Reason: podevent.NotAttached, Subject: Workload, Impact: Outage, Event: "Warning", On: "Pod",
	Place: PlaceCall, Rechecked: ByNode, breaks: theADD, followsFrom: anyPart,
	Meaning: "The pod has no interface on a DHCP network that it asks for.",
	Remedy:  "Correct what the error names; the container runtime tries again by itself. The [list of CNI errors](errors.md) gives a remedy for each error.",
}, {
	Reason: podevent.NoBridgeMapping, Subject: Segment, Impact: Outage, Event: "Warning", On: "Pod",
	Place: PlaceMapping, Rechecked: ByNode, Traits: CutsOff | OfNode, breaks: theUplink,
	Meaning: "The pod's node has no Open vSwitch bridge for the physical network that the NAD names.",
	Remedy:  "Add the physical network to the node's `ovn-bridge-mappings`, as on the nodes that have it. Correct the NAD's `physicalNetworkName` only if no node has it, because running pods follow that edit.",
}, {
	Reason: podevent.DHCPAddressChanged, Subject: Workload, Impact: Advice, Event: "Normal", On: "Pod",
	Meaning: "The pod or VM has got a new address, or has regained a lost one.",
	Remedy:  "No action is needed.",
}, {
	Reason: podevent.DHCPAddressDeclined, Subject: Workload, Impact: Advice, Event: "Normal", On: "Pod",
	Meaning: "The DHCP server has given the pod or VM an address that another host has. The node has [declined it](../concepts/leases.md#detect-address-conflicts), and asks for another.",
	Remedy:  "If the address is reserved for this workload, give the other host a different one. Otherwise take the address out of the DHCP pool.",
}, {
	Reason: podevent.SiteUnreachable, Subject: Segment, Impact: Outage, Event: "Warning", On: "Node, Pod",
	Place: PlaceGateway, Rechecked: ByProbes, Traits: Measured | CutsOff, breaks: theWay, followsFrom: onTheNode,
	Meaning: "No host on the physical network answers [the node's probes](diagnostics.md#reachability).",
	Remedy:  "Check the node's uplink, that its switch port has the VLAN, and that the gateway is up.",
}, {
	Reason: podevent.LargePacketsLost, Subject: Segment, Impact: Outage, Event: "Warning", On: "Node",
	Place: PlaceMTU, Rechecked: ByProbes, Traits: Measured | CutsOff,
	Meaning: "Small packets pass between the node and the physical network, but packets of the full MTU are lost.",
	Remedy:  "Raise the MTU of the node's uplink, switch ports and gateway, or lower the network's `mtu`.",
}, {
	Reason: podevent.GatewaySilent, Subject: Segment, Impact: Outage, Event: "Warning", On: "Node",
	Place: PlaceGateway, Rechecked: ByProbes, Traits: Measured, breaks: theGateway, followsFrom: onTheNode,
	Meaning: "The subnet's gateway doesn't answer the node, although other hosts on the VLAN do.",
	Remedy:  "Check the gateway, and its address in the DHCP scope.",
}, {
	Reason: podevent.HostSilent, Subject: Segment, Impact: Advice, Event: "Warning", On: "Node",
	Place: PlaceGateway, Traits: Measured, followsFrom: anyPart,
	Meaning: "A host that the node probes, such as the DHCP server, doesn't answer.",
	Remedy:  "If the host named in the message is running, check the node's switch port.",
}, {
	Reason: podevent.SiteReachable, Subject: Workload, Impact: Advice, Event: "Normal", On: "Node",
	Meaning: "The physical network answers the node's probes again.",
	Remedy:  "No action is needed.",
}, {
	Reason: podevent.AddressUnconfirmed, Subject: Workload, Impact: Advice, Event: "Warning", On: "Pod",
	Place: PlaceSecurity, followsFrom: anyPart,
	Meaning: "The pod has started [before its address was seen to work](../concepts/how-it-works.md#a-pod). The finding ends when the pod receives a packet, or its next hop answers the node's probes.",
	Remedy:  "Ping the pod from another host. If that fails, check the gateway and the node's switch port.",
}, {
	Reason: podevent.DuplicateAddress, Subject: Workload, Impact: Outage, Event: "Warning", On: "Pod",
	Place: PlaceAddress, Rechecked: ByNode, Traits: Measured, breaks: theAddress, followsFrom: theIdentity,
	Meaning: "Another host uses the IP address of a pod or VM, so both may lose traffic.",
	Remedy:  "Find the conflicting host by the MAC address in the message. Give the conflicting host a different IP address, or take the duplicate address out of the DHCP pool and recreate the pod.",
}, {
	Reason: podevent.DHCPServersDiffer, Subject: Segment, Impact: AtRisk, Event: "Warning", On: "Node, Pod",
	Place: PlaceServer, Traits: Measured, breaks: theWay,
	Meaning: "[Two DHCP servers](diagnostics.md#a-second-dhcp-server) on the VLAN offer conflicting gateways or subnets.",
	Remedy:  "Find the wrong DHCP server by the MAC address in the message, disconnect it, and restart the workloads that have its leases.",
}, {
	Reason: podevent.DHCPRouteOmitted, Subject: Workload, Impact: Advice, Event: "Warning", On: "Pod",
	Meaning: "The node did not install some of the DHCP server's [routes](../concepts/leases.md#routes) in the pod.",
	Remedy:  "If a route's gateway is outside the subnet, configure the DHCP server to send an on-link route to that gateway.",
}, {
	Reason: podevent.DHCPMTUTooLarge, Subject: Workload, Impact: Advice, Event: "Warning", On: "Pod",
	Meaning: "The DHCP server announces a larger MTU than the network has, so VMs may lose large packets.",
	Remedy:  "Lower option 26 on the DHCP server. Raise the NAD's `mtu` only if all uplinks and switches allow it.",
}, {
	Reason: podevent.DHCPOptionIgnored, Subject: Workload, Impact: Advice, Event: "Warning", On: "Pod",
	Meaning: "The node has ignored a DHCP option with an [invalid value](dhcp-servers.md#unusual-and-faulty-replies), and uses the rest of the lease.",
	Remedy:  "On the DHCP server, correct the option that the message names.",
}, {
	Reason: podevent.DHCPOptionOmitted, Subject: Workload, Impact: Advice, Event: "Warning", On: "Pod",
	Meaning: "With `ipam.answer: ovn`, OVN can't pass some of the lease's routes, servers or domain names to the VM's guest.",
	Remedy:  "Keep the DHCP server's options within [OVN's limits](limits.md#numbers).",
}, {
	Reason: podevent.DHCPAddressRestored, Subject: Workload, Impact: Advice, Event: "Normal", On: "Pod",
	Meaning: "A program removed the leased address from the pod's interface, and the node daemon has put the address back.",
	Remedy:  "Find the program that removed the pod's address.",
}, {
	Reason: podevent.DHCPLeaseChanged, Subject: Workload, Impact: Advice, Event: "Normal", On: "Pod",
	Meaning: "A renewed lease has different settings, such as another gateway, or comes from another DHCP server. New DNS settings in a lease don't reach a running pod.",
	Remedy:  "If you didn't expect the lease to change, check your DHCP servers.",
}, {
	Reason: podevent.NetworkSelectionIgnored, Subject: Workload, Impact: Advice, Event: "Warning", On: "Pod",
	Meaning: "A field in the pod's [annotation `k8s.v1.cni.cncf.io/networks`](configuration.md#pods) has no effect.",
	Remedy:  "Remove or correct the field that the message names, or add a CNI plugin that supports it to the NAD.",
}, {
	Reason: podevent.DHCPLeaseLost, Subject: Workload, Impact: Outage, Event: "Warning", On: "Pod",
	Place: PlaceLease, Traits: WhileUnleased | LacksAddress, breaks: theAddress, followsFrom: theADD | onTheNode | theWay | theServer,
	Meaning: "The pod or VM has lost its address, because its lease expired or the DHCP server refused to renew it.",
	Remedy:  "Check the DHCP server and the path to it. The pod gets an address again as soon as a DHCP server replies.",
}, {
	Reason: podevent.DHCPLeaseNotRecorded, Subject: Workload, Impact: Advice, Event: "Warning", On: "Pod",
	Meaning: "The node daemon can't save a lease to disk.",
	Remedy:  "Check the free space in the node daemon's `--state-dir`.",
}, {
	Reason: podevent.IPv6AddressChanged, Subject: Workload, Impact: Advice, Event: "Normal", On: "Pod",
	Meaning: "The pod has lost an IPv6 address.",
	Remedy:  "Unless you changed the network's IPv6 prefix, check the router advertisements.",
}, {
	Reason: podevent.IPv6AddressDuplicate, Subject: Workload, Impact: Advice, Event: "Warning", On: "Pod",
	Meaning: "The pod or VM can't use one of its IPv6 addresses, because another host has that address.",
	Remedy:  "For a pod, find the other host that uses the pod's MAC address. If another host has a VM's IPv6 address, configure a different address in the guest.",
}, {
	Reason: podevent.IPv6AddressRefused, Subject: Workload, Impact: Advice, Event: "Warning", On: "Pod",
	Meaning: "The pod or VM has set an IPv6 address that no advertised prefix, DHCPv6 lease or NetworkGrant covers, so port security doesn't allow it.",
	Remedy:  "Correct the address. If its prefix belongs on the network, have a router advertise it. Or, for a VM, [grant a range with the address and set `adoption.enabled`](../guides/import-vms.md#open-a-whole-range). A pod must be recreated with it as a [static address](../guides/static-addresses.md#ipv6-and-several-interfaces).",
}, {
	Reason: podevent.DeviceNotAllocated, Subject: Workload, Impact: Advice, Event: "Warning", On: "Pod",
	Meaning: "Kubernetes did not allocate the SR-IOV device that the pod's NAD asks for. Without its SR-IOV device, a pod gets an ordinary interface, and a VM doesn't start.",
	Remedy:  "Request the NAD's SR-IOV resource in the pod, once for each interface. For a VM, [install the network resources injector](../guides/sr-iov.md#enabling-vfio), which makes the VM's pod request the SR-IOV device.",
}, {
	Reason: podevent.DeviceOwnerUnchecked, Subject: Workload, Impact: Advice, Event: "Warning", On: "Pod",
	Meaning: "The node daemon can't ask the kubelet whether an SR-IOV virtual function belongs to the pod.",
	Remedy:  "Mount the kubelet's `pod-resources` directory in the node daemon, or set `--pod-resources`.",
}, {
	Reason: podevent.ManyPortsOnNode, Subject: Segment, Impact: AtRisk, Event: "Warning", On: "Pod", breaks: theADD,
	Meaning: "The node is near or at [OVN's limit of ports on one VLAN](limits.md#ports-per-node).",
	Remedy:  "Run new pods on nodes that have fewer ports. If the message says that OVN's port limit is unknown, check the node daemon's `--ovn-run-dir`, or set `--max-ports`.",
}, {
	Reason: podevent.NodeBacklogTooSmall, Subject: Segment, Impact: AtRisk, Event: "Warning", On: "Pod", Traits: OfNode,
	Meaning: "The node's sysctl `net.core.netdev_max_backlog` is [too small for its number of pods](limits.md#the-kernels-backlog), so pods can miss broadcasts.",
	Remedy:  "Set `net.core.netdev_max_backlog` on the node to the value in the message.",
}, {
	Reason: podevent.FramesDropped, Subject: Workload, Impact: Outage, Event: "Warning", On: "Pod",
	Place: PlaceDrops, Rechecked: ByNode, Traits: Incident,
	Meaning: "The node [drops forbidden frames](../operations/troubleshooting.md#find-out-where-packets-are-dropped) from the pod or VM, such as tagged frames or IPv6 router advertisements.",
	Remedy:  "Stop the workload from sending the dropped frames, or apply the NetworkGrant that `trace` proposes.",
}, {
	Reason: podevent.FiltersNotInstalled, Subject: Workload, Impact: AtRisk, Event: "Warning", On: "Pod",
	Place: PlaceFilters, Rechecked: ByNode,
	Meaning: "The pod runs without some of the [nftables rules](../operations/security.md#where-the-rules-apply) that restrict what it may send, because the kernel rejects them.",
	Remedy:  "Give the node Linux 5.16 or later with nftables. If a pod has `hostUsers: false`, removing that also helps.",
}, {
	Reason: podevent.PodNetworksRestored, Subject: Workload, Impact: Advice, Event: "Warning", On: "Pod", Traits: Incident,
	Meaning: "Another program changed the pod's `pod-networks` annotation, and the node daemon has restored it.",
	Remedy:  "Find what changed the pod's `pod-networks` annotation, such as a backup tool or another controller.",
}}

var kubeletEvents = []Row{{
	Reason: podevent.FailedCreatePodSandBox, Subject: Workload, Impact: Outage, Event: "Warning", On: "Pod",
	Place: PlaceCall, Rechecked: ByNode, Traits: LacksAddress, breaks: theADD, followsFrom: anyPart | theDaemon,
	Meaning: "The kubelet could not start the pod, for example because a CNI plugin has failed.",
	Remedy:  "Correct what the error names; the kubelet tries again by itself. The [list of CNI errors](errors.md) gives a remedy for each error.",
}}
