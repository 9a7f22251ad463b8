// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

// A new kind needs a constant here, a case in the method that computes it from the stored fields, and rows in
// TestKinds. An older daemon ignores a new stored field, so check which kind it would see.
//
//   - An address kind also needs a row in addressKinds, its stored field in SetAddressKind, a case in chooseAddressKind
//     (addplan/plan.go), and an addressSource in package leases, which sourceOf returns. Decide what each predicate
//     in this file says for it. For a guest, GuestAsksServer decides whether the node follows its addresses.
//   - The controller, status and trace don't see the kind, only the NAD and the annotation. If they must treat it
//     differently, add a key or a field there. The controller infers a guest's kind in derive/input/pod.go.
//   - A device kind needs a nic in package podif, which nicOf returns, and its external_ids in vswitch/port.go.
//     addplan/prepare.go finds the device, checkDevice in plan.go accepts it, and device.go has its record. Check the
//     callers of HasVF and IsPassthrough: they take every device but a veth pair for a virtual function.

// AddressKind says where the IPv4 address of an attachment comes from.
//
// It describes only the attachment's own MAC address. What any kind can have in addition is not a kind: IPv6,
// virtual IPs, and a guest that has yet to migrate here. The same would hold for further MAC addresses behind the
// same port. Each such MAC address would have an AddressKind and a lease of its own.
type AddressKind int

const (
	// PodDHCP is a lease that the node acquires and renews. Its address is on the pod's interface.
	PodDHCP AddressKind = iota
	// PodExternalDHCP is like PodDHCP, but the daemon of the CNI dhcp plugin acquires and renews the lease.
	PodExternalDHCP
	// GuestDHCP is a lease that the DHCP client of a VM's guest acquires and renews. The ADD finds out the address by
	// asking the server on behalf of the guest, and reports it without putting it on an interface.
	GuestDHCP
	// GuestOVN is a lease that the node acquires and renews for a VM. OVN answers the guest's DHCP client with it.
	GuestOVN
	// Static is an address of a pod or a VM that the controller grants from a static range. No DHCP server is asked.
	Static
	// NoIPv4 is the kind of a pod or a VM on a network that has only IPv6.
	NoIPv4
	// GuestChosen is an address that is configured inside a VM's guest, on a network without a DHCPv4 server. The ADD
	// doesn't know it, so the port starts open and without an IPv4 address.
	GuestChosen
)

// addressKinds lists the properties of each AddressKind.
var addressKinds = [...]struct {
	name string
	// leased says that a DHCPv4 server assigns the address, and renewedByNode that the node's keeper holds the lease.
	leased, renewedByNode bool
	// ovnAnswers says that the annotation has the options with which OVN answers a guest's DHCP client.
	ovnAnswers bool
	// guestSets says that the node has to find out from the guest which address it uses.
	guestSets bool
}{
	PodDHCP:         {name: "PodDHCP", leased: true, renewedByNode: true},
	PodExternalDHCP: {name: "PodExternalDHCP", leased: true},
	GuestDHCP:       {name: "GuestDHCP", leased: true, guestSets: true},
	GuestOVN:        {name: "GuestOVN", leased: true, renewedByNode: true, ovnAnswers: true},
	Static:          {name: "Static", ovnAnswers: true},
	NoIPv4:          {name: "NoIPv4"},
	GuestChosen:     {name: "GuestChosen", guestSets: true},
}

func (k AddressKind) String() string { return addressKinds[k].name }

// IsLeased reports whether a DHCPv4 server assigns the addresses of this kind.
func (k AddressKind) IsLeased() bool { return addressKinds[k].leased }

// AddressKind computes the attachment's kind from its stored fields. All other code calls it, and doesn't interpret
// these fields itself.
func (a Attachment) AddressKind() AddressKind {
	switch {
	case a.IPv6Only:
		return NoIPv4
	case a.Static.IPv4().IsValid():
		return Static
	case a.External != nil:
		return PodExternalDHCP
	case !a.IsVM():
		return PodDHCP
	case a.StaticOnly:
		return GuestChosen
	case a.Answered:
		return GuestOVN
	}
	return GuestDHCP
}

// SetAddressKind stores a kind in the flags that all versions of the daemon read. VM must be set already. Static,
// PodExternalDHCP and GuestChosen also need the fields Static, External and StaticOnly.
func (a *Attachment) SetAddressKind(kind AddressKind) {
	a.IPv6Only = kind == NoIPv4
	a.Answered = a.IsVM() && addressKinds[kind].ovnAnswers
}

// IsVM reports whether the attachment's addresses belong to the guest of a VM, and not to the pod itself.
func (a Attachment) IsVM() bool { return a.VM != "" }

// HasIPv4 reports whether the attachment should have an IPv4 address.
func (a Attachment) HasIPv4() bool { return a.AddressKind() != NoIPv4 }

// IsStatic reports whether the attachment's IPv4 address is a static one.
func (a Attachment) IsStatic() bool { return a.AddressKind() == Static }

// LeasesIPv4 reports whether a DHCPv4 server assigns the attachment's address.
func (a Attachment) LeasesIPv4() bool { return a.AddressKind().IsLeased() }

// NeedsLeaseKeeper reports whether this node's keeper should hold an IPv4 lease for the attachment. Until a guest has
// migrated here, the node that it runs on holds the lease.
func (a Attachment) NeedsLeaseKeeper() bool {
	return addressKinds[a.AddressKind()].renewedByNode && !a.AwaitsMigration()
}

// OVNAnswersGuest reports whether OVN should answer the guest's DHCP client, with a leased or a static address.
func (a Attachment) OVNAnswersGuest() bool {
	return a.IsVM() && addressKinds[a.AddressKind()].ovnAnswers
}

// GuestSetsIPv4 reports whether the guest decides on its IPv4 address, by its own DHCP client or its static
// configuration. Its port isn't restricted to
// one address until the node or OVN has seen the guest use it.
func (a Attachment) GuestSetsIPv4() bool { return addressKinds[a.AddressKind()].guestSets }

// GuestAsksServer reports whether the guest's own DHCPv4 client is expected to get the address from the site's server.
func (a Attachment) GuestAsksServer() bool { return a.AddressKind() == GuestDHCP }

// DeviceKind says which device connects an attachment to br-int.
type DeviceKind int

const (
	// Veth is a veth pair.
	Veth DeviceKind = iota
	// VFNetdev is a virtual function with a NIC driver. Its interface is in the pod, and its representor on br-int.
	VFNetdev
	// VFPassthrough is a virtual function on vfio-pci. The guest has the device, and its representor is on br-int.
	VFPassthrough
)

// DeviceKind computes the kind of the attachment's device from its stored fields.
func (a Attachment) DeviceKind() DeviceKind {
	switch {
	case a.Device == nil:
		return Veth
	case a.Device.Passed:
		return VFPassthrough
	}
	return VFNetdev
}

// HasVF reports whether the attachment has a virtual function, which Device then describes. Its frames can pass the
// NIC without reaching the node's kernel.
func (a Attachment) HasVF() bool { return a.DeviceKind() != Veth }

// IsPassthrough reports whether the attachment's device is passed through to a guest.
func (a Attachment) IsPassthrough() bool { return a.DeviceKind() == VFPassthrough }
