// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guests

import (
	"net"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// ovnkube-node treats a migration's target like the pod of a VM that starts (cmdAdd in OVN-Kubernetes' pkg/cni). So the
// controller does three things that are otherwise our node daemon's job:
//
//   - The ADD fails unless a DHCP exchange through the target's port succeeds. That must not reach the physical network,
//     whose switches would learn the guest's MAC address on the wrong node. So the port is isolated and not yet
//     disabled, and OVN answers with the guest's address.
//   - The target gets a random MAC address unless the VM's spec has one. The controller replaces it after the ADD.
//   - The port is enabled when KubeVirt reports the guest's arrival, which is after QEMU has announced the guest. So OVN
//     announces it again.

// stateOfOVNKubeTarget returns the state of the port of a target that ovnkube-node attaches, and that awaits the guest
// of the pod source. ok is false for all other ports, and for a NIC that is new to its link.
func (mig *Migrations) stateOfOVNKubeTarget(p *input.Pod, e input.Entry, source *input.Pod) (out MigrationState, ok bool) {
	if !p.Launcher.Awaited() || !p.IsOVNKubeTarget(e) {
		return MigrationState{}, false
	}
	inherited := mig.inheritedMAC(p, e, source)
	if inherited != nil {
		e.MAC = inherited.String()
	}
	theirs, ok := mig.networks.SameNICIn(e, source)
	if !ok || !theirs.MayBeFromOVNKubeNode() || !theirs.IPv4Prefix().IsValid() {
		return MigrationState{}, false
	}
	out.Disabled = true
	if len(e.Addrs) == 0 {
		out.AnswerWith = &theirs
	} else if inherited != nil {
		out.Edit = replaceMACEdit(inherited)
	}
	return out, true
}

// inheritedMAC returns the MAC address with which the guest will arrive, if ovnkube-node has given the target's NIC a
// random one. Otherwise it returns nil. A virtual function keeps the random address, because the guest gets it as a new
// device.
func (mig *Migrations) inheritedMAC(p *input.Pod, e input.Entry, source *input.Pod) net.HardwareAddr {
	n := mig.objects.NADs.Get(e.Key.NAD())
	if n == nil || n.HasDevices || p.NICs == nil || source.NICs == nil {
		return nil
	}
	selections := p.NICs.Selections()
	i := slices.IndexFunc(selections, func(s podnet.Selection) bool { return s.NADKey == e.Key.NADKey() })
	if i < 0 || selections[i].MAC != "" || selections[i].Interface == "" {
		return nil
	}
	nic, ok := p.NICs.Counterpart(*source.NICs, selections[i].Interface, podnet.Request{NADKey: e.Key.NADKey()})
	if !ok || p.NICs.UsesMAC(nic.Entry.MAC, "") {
		return nil
	}
	return nic.Entry.MAC
}

// replaceMACEdit returns the edit that sets an entry's MAC address. It leaves an entry without an IP address alone,
// because ovnkube-node cancels an ADD whose MAC address changes.
func replaceMACEdit(mac net.HardwareAddr) derived.EntryEdit {
	return func(e *podnet.Entry) {
		if len(e.Addrs) > 0 {
			e.MAC = mac
		}
	}
}
