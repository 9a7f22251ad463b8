// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"cmp"
	"net"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/podnic"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// MACFor returns the MAC address of an attachment: the one that is asked for, else the one
// that FindGuest has found for a virtual machine, else one that derives from the pod's name.
func (r *Reader) MACFor(pod *corev1.Pod, request podnet.Request, g state.Guest) net.HardwareAddr {
	switch {
	case request.MAC != nil:
		return request.MAC
	case g.MAC != nil:
		return g.MAC
	}
	return podnet.DeriveMAC(r.clusterID, pod.Namespace, pod.Name, request.NADKey)
}

// deriveUnusedMAC derives the MAC address of a VM's new NIC. Another NIC may already have the address that derives from
// this NAD key, if it had the key before an element was removed from the pod's network selection. The alternatives
// derive from the key too, so that concurrent ADDs don't choose the same address.
func (r *Reader) deriveUnusedMAC(pod *corev1.Pod, nadKey string, own, source podnic.Pod) net.HardwareAddr {
	for seed := nadKey; ; seed += "+" {
		mac := podnet.DeriveVMMAC(r.clusterID, pod.Namespace, podnet.VMName(pod), seed)
		if !own.UsesMAC(mac, nadKey) && !source.UsesMAC(mac, "") {
			return mac
		}
	}
}

// HasDerivedMAC reports whether an attachment's MAC address derives from the name of its pod, or
// of its virtual machine.
func (r *Reader) HasDerivedMAC(a state.Attachment) bool {
	if a.IsVM() {
		return a.MAC == podnet.DeriveVMMAC(r.clusterID, a.Namespace, a.VM, cmp.Or(a.ParentNADKey, a.NADKey)).String()
	}
	return a.MAC == podnet.DeriveMAC(r.clusterID, a.Namespace, a.Pod, a.NADKey).String()
}
