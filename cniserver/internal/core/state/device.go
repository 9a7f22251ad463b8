// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

// Device is the virtual function of an attachment, with what is needed to restore its original settings.
type Device struct {
	PCI string `json:"pci"`
	// PF is the interface of its physical function, and Index its number there.
	PF    string `json:"pf,omitempty"`
	Index int    `json:"index"`
	// Passed says that a guest has the device, through vfio-pci. Otherwise the pod has its interface.
	Passed bool `json:"passed,omitempty"`
	// Netdev is the name of its interface on the node.
	Netdev string `json:"netdev,omitempty"`
	// Parent is the kernel's name for the device that the interface belongs to. It is empty while that is not known, or
	// if the kernel doesn't report it.
	Parent string `json:"parent,omitempty"`
	// MAC and MTU are those of its interface before the ADD. AdminMAC is the MAC address that was
	// set for it through its physical function.
	MAC      string `json:"mac,omitempty"`
	AdminMAC string `json:"admin_mac,omitempty"`
	MTU      int    `json:"mtu,omitempty"`
	// DHCPPath is how the ADD asks the DHCP server for a guest that has the device. It is zero if no server is
	// asked, and in the records of older versions. No undo depends on it.
	DHCPPath DHCPPath `json:"exchange,omitzero"`
}

// Way is the interface through which an ADD asks the DHCP server, if a guest has the device through vfio-pci.
type Way string

const (
	// WayHandoff means that the ADD asks through the device's own interface. It borrows the device from vfio-pci for
	// that.
	WayHandoff Way = "handoff"
	// WayNodePort means that the ADD asks through the node's own port on the network. The device stays bound to
	// vfio-pci.
	WayNodePort Way = "node-port"
)

// DHCPPath says through which interface an ADD asks the DHCP server for a guest with a virtual function on vfio-pci,
// and why.
type DHCPPath struct {
	Way    Way    `json:"way"`
	Reason string `json:"reason"`
}

// String tells users how the DHCP server is asked, and why. It returns "" for the zero DHCPPath.
func (e DHCPPath) String() string {
	switch e.Way {
	case WayHandoff:
		return "the node borrows the virtual function to ask the DHCP server, because " + e.Reason
	case WayNodePort:
		return "the node asks the DHCP server through its own port and doesn't borrow the virtual function, because " + e.Reason
	}
	return ""
}

// DHCPPath returns how the ADD asks the DHCP server for the attachment's virtual function. It is zero if there is none.
func (a Attachment) DHCPPath() DHCPPath {
	if !a.HasVF() {
		return DHCPPath{}
	}
	return a.Device.DHCPPath
}
