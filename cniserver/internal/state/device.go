// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

// Device is the virtual function of an attachment, with what is needed to give it back as it was.
type Device struct {
	PCI string `json:"pci"`
	// PF is the interface of its physical function, and Index its number there.
	PF    string `json:"pf,omitempty"`
	Index int    `json:"index"`
	// Passed says that a guest has the device, through vfio-pci. Otherwise the pod has its interface.
	Passed bool `json:"passed,omitempty"`
	// Netdev is the name of its interface on the node.
	Netdev string `json:"netdev,omitempty"`
	// Parent is the kernel's name for the device that the interface belongs to. It is empty while
	// that is not known, or if the kernel doesn't say.
	Parent string `json:"parent,omitempty"`
	// MAC and MTU are those of its interface before the ADD. AdminMAC is the MAC address that was
	// set for it through its physical function.
	MAC      string `json:"mac,omitempty"`
	AdminMAC string `json:"admin_mac,omitempty"`
	MTU      int    `json:"mtu,omitempty"`
}

// IsPassthrough reports whether the attachment's device is passed through to a guest.
func (a Attachment) IsPassthrough() bool { return a.Device != nil && a.Device.Passed }
