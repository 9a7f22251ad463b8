// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package finding

import "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"

var guestEvents = []Row{{
	Reason: podevent.PortSecurityOpen, Subject: Workload, Impact: Advice, Event: "Warning", On: "Pod", Traits: Enforcement,
	Meaning: "OVN's port security doesn't restrict a VM to its IP address yet, because the guest hasn't started to use that address.",
	Remedy:  "Check that the guest runs a DHCP client. If the guest has a static address, [allow the VM to use that address](../getting-started/choose.md).",
}, {
	Reason: podevent.PortSecurityDropped, Subject: Workload, Impact: Outage, Event: "Warning", On: "Pod",
	Place: PlaceDrops, Rechecked: ByNode, Traits: WhileUnleased | Incident | Enforcement,
	Meaning: "OVN drops packets that the pod or VM sends from an address that it may not use, such as one without a lease.",
	Remedy:  "Correct the address that is configured inside the workload.",
}, {
	Reason: podevent.AddressAdopted, Subject: Workload, Impact: Advice, Event: "Normal", On: "Pod",
	Meaning: "The static address inside a VM's guest is now [reserved for that VM](../guides/import-vms.md).",
	Remedy:  "No action is needed.",
}, {
	Reason: podevent.AddressNotAdopted, Subject: Workload, Impact: Outage, Event: "Warning", On: "Pod",
	Place: PlaceAddress, Rechecked: ByNode, Traits: LacksAddress | Enforcement, breaks: theAddress,
	Meaning: "OVN drops a VM's packets, because the static address inside its guest can't be [reserved for the VM](../guides/import-vms.md).",
	Remedy:  "Remove the cause that the message names, such as a missing NetworkGrant.",
}, {
	Reason: podevent.StartedOnStoredLease, Subject: Workload, Impact: Advice, Event: "Warning", On: "Pod",
	Traits: Incident, followsFrom: onTheNode | theWay | theServer,
	Meaning: "No DHCP server replied, so the VM [started with its previous lease](../guides/dhcp-outages.md).",
	Remedy:  "Restore DHCP service before the lease expires.",
}, {
	Reason: podevent.StartedWithoutLease, Subject: Workload, Impact: Advice, Event: "Warning", On: "Pod",
	Place: PlaceLease, followsFrom: onTheNode | theWay | theServer,
	Meaning: "No DHCP server granted a lease, so the VM started without an address.",
	Remedy:  "If the guest's NIC needs a lease, check the DHCP server and the path to it.",
}, {
	Reason: podevent.DHCPProbeExpired, Subject: Workload, Impact: Advice, Event: "Warning", On: "Pod",
	Meaning: "The node got a lease for a starting VM, but the lease expired before the guest used it.",
	Remedy:  "Check that the guest runs a DHCP client.",
}, {
	Reason: podevent.DHCPRenewalEnded, Subject: Workload, Impact: AtRisk, Event: "Warning", On: "Pod", Place: PlaceLease, Traits: WhileLeased | Incident,
	Meaning: "A pod or VM will lose its lease, because the DHCP server no longer renews it or another host has taken the address.",
	Remedy:  "To keep the workload's address, reserve it on the DHCP server before the lease ends. To give a VM a new lease, make its guest ask for one.",
}, {
	Reason: podevent.DHCPLeaseGivenUp, Subject: Workload, Impact: Advice, Event: "Normal", On: "Pod",
	Meaning: "A VM has stopped using one of its leased addresses.",
	Remedy:  "No action is needed.",
}, {
	Reason: podevent.DHCPClientIDDiffers, Subject: Workload, Impact: Advice, Event: "Warning", On: "Pod", Traits: Incident,
	Meaning: "The DHCP server gave a VM's guest a different address than it gave the node for the same VM.",
	Remedy:  "Make the DHCP server [match clients by MAC address](dhcp-servers.md#if-the-guest-takes-another-lease), or change the NAD's `ipam.guestClientID`.",
}, {
	Reason: podevent.DHCPAddressRefused, Subject: Workload, Impact: Advice, Event: "Warning", On: "Pod", Traits: Incident,
	Meaning: "The node doesn't let a VM use the address from a suspicious DHCP reply, such as one that offers the gateway's address.",
	Remedy:  "Check the DHCP server's configuration, and look for a second DHCP server.",
}, {
	Reason: podevent.VFNotBorrowed, Subject: Workload, Impact: Advice, Event: "Warning", On: "Pod",
	Meaning: "Despite `ipam.borrowVF: always`, the node did not use a VM's SR-IOV virtual function to get its lease, because the SR-IOV Network Operator may manage that function.",
	Remedy:  "Remove `ipam.borrowVF` from the NAD, or [give the node daemon `--allow-borrowing-managed-vfs`](../guides/sr-iov.md#choose-whether-a-vf-is-borrowed).",
}, {
	Reason: podevent.GuestNotConnected, Subject: Workload, Impact: Advice, Event: "Warning", On: "Pod", Traits: Incident,
	Meaning: "KubeVirt has not connected the VM's NIC to the pod's interface.",
	Remedy:  "Give the VM's interface a supported [binding](configuration.md#bindings), such as `bridge`.",
}, {
	Reason: podevent.GuestSilent, Subject: Workload, Impact: Advice, Traits: Measured,
	Meaning: "A VM's guest doesn't answer the node's ARP or neighbor solicitations for its address.",
	Remedy:  "If the guest should be running, check in its console that it still has the address.",
}, {
	Reason: podevent.NICUnplugged, Subject: Workload, Impact: Advice,
	Meaning: "KubeVirt has unplugged a NIC from the VM, but has left an unused interface in the pod.",
	Remedy:  "No action is needed. An unplugged NIC's interface leaves the pod when the VM migrates or restarts.",
}, {
	Reason: podevent.GuestMACAssumed, Subject: Workload, Impact: Advice, Event: "Normal", On: "Pod",
	Meaning: "A VM's NIC on a Multus default network can use only the MAC address that the node chose, because KubeVirt doesn't tell the node the NIC's `macAddress`.",
	Remedy:  "Remove `macAddress` from the VM's NIC, or set it to the address in the message. To choose the MAC address yourself, put the NIC on a secondary network.",
}, {
	Reason: podevent.ForeignMACDropped, Subject: Workload, Impact: Outage, Event: "Warning", On: "Pod",
	Place: PlaceDrops, Rechecked: ByNode, Traits: Incident | Enforcement,
	Meaning: "OVN drops frames that the pod or VM sends with a MAC address other than its own.",
	Remedy:  "Look for a bridge, bond or nested VM in the workload. A NetworkGrant can [allow additional MAC addresses](../guides/appliances.md#bridge-further-stations).",
}, {
	Reason: podevent.VirtualMACDropped, Subject: Workload, Impact: Outage, Event: "Warning", On: "Pod",
	Place: PlaceDrops, Rechecked: ByNode, Traits: Incident | Enforcement,
	Meaning: "OVN drops frames that the pod or VM sends from a virtual MAC address of VRRP or CARP.",
	Remedy: "[Allow the workload to use the virtual MAC address](../guides/appliances.md#share-a-virtual-mac-address), or [remove " +
		"`use_vmac`](../guides/virtual-ips.md#a-virtual-mac-address-needs-a-grant) from `keepalived.conf`.",
}, {
	Reason: podevent.StationLeased, Subject: Workload, Impact: Advice, Event: "Normal", On: "Pod",
	Meaning: "A DHCP client behind a VM's NIC, such as a nested VM, has got a lease.",
	Remedy:  "No action is needed.",
}, {
	Reason: podevent.StationRemoved, Subject: Workload, Impact: Advice, Event: "Normal", On: "Pod",
	Meaning: "A DHCP client behind a VM's NIC, such as a nested VM, has left the network.",
	Remedy:  "No action is needed.",
}, {
	Reason: podevent.StationRejected, Subject: Workload, Impact: Outage, Event: "Warning", On: "Pod",
	Place: PlaceDrops, Rechecked: ByNode, Traits: Incident | Enforcement,
	Meaning: "The node has rejected a DHCP client behind a VM's NIC, such as a nested VM.",
	Remedy:  "To allow more DHCP clients behind the VM, raise `stations` in its NetworkGrant. If a client behind the VM has a duplicate MAC address, change that address.",
}, {
	Reason: podevent.ForwardedTrafficDropped, Subject: Workload, Impact: Outage, Event: "Warning", On: "Pod",
	Place: PlaceDrops, Rechecked: ByNode, Traits: Incident | Enforcement,
	Meaning: "OVN drops packets that the pod or VM forwards for other hosts.",
	Remedy: "To let the workload act as a router, [list the subnets behind it in `routedPrefixes`](../guides/appliances.md#forward-packets), " +
		"both in a NetworkGrant and in its annotation `ovn-dhcp-ipam/appliance`. A router that uses NAT doesn't need `routedPrefixes`.",
}, {
	Reason: podevent.DHCPServerBlocked, Subject: Workload, Impact: Outage, Event: "Warning", On: "Pod",
	Place: PlaceDrops, Rechecked: ByNode, Traits: Incident,
	Meaning: "A VM acts as a DHCP server without permission, so OVN drops its replies.",
	Remedy:  "If the VM should be a DHCP server, grant it the [role `DHCPServer`](../guides/appliances.md#serve-or-relay-dhcp).",
}, {
	Reason: podevent.DHCPMessageDropped, Subject: Workload, Impact: Outage, Event: "Warning", On: "Pod",
	Place: PlaceDrops, Rechecked: ByNode, Traits: Incident,
	Meaning: "The node [drops DHCP messages](../operations/security.md#messages-to-dhcp-servers) that a pod or VM sends as a server, as a relay, or for another client, and those of a program in a pod.",
	Remedy:  "If you trust the workload, grant it the [role of a DHCP server or relay](../guides/appliances.md#serve-or-relay-dhcp).",
}, {
	Reason: podevent.NetworkNamespaceNotMounted, Subject: Workload, Impact: Advice, Event: "Warning", On: "Pod", Traits: Incident,
	Meaning: "The node daemon can't renew the pod's lease, because it can't open the pod's network namespace.",
	Remedy:  "Before the lease ends, set the chart value [`paths.netns`](chart-values.md) to the directory in the message.",
}, {
	Reason: podevent.GuestFloods, Subject: Workload, Impact: Advice, Event: "Warning", On: "Pod", Traits: Incident,
	Meaning: "A VM sends so many DHCP or ARP frames that the node may be slow to notice a change of its address.",
	Remedy:  "Find the program in the guest that sends so many DHCP or ARP frames.",
}, {
	Reason: podevent.StaticAddressNotOffered, Subject: Workload, Impact: Advice, Event: "Normal", On: "Pod",
	Meaning: "On a [layer2 network](../guides/layer2.md#limits), OVN can't hand a VM's static address to the guest by DHCP.",
	Remedy:  "Configure the VM's static address inside the guest.",
}, {
	Reason: podevent.DHCPLeaseShort, Subject: Workload, Impact: Advice, Event: "Normal", On: "Pod",
	Meaning: "A VM has a lease of less than 10 minutes, which is short for a network with `ipam.answer: ovn`.",
	Remedy:  "Raise the DHCP server's lease time. A short first lease from a [DHCP failover pair](../concepts/leases.md#relays-and-failover-pairs) is normal.",
}}
