// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netdef

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// SameNICIn returns the annotation entry of e's NIC in another pod of the same VM, which is the entry with the same MAC
// address on the same link. The node daemon has already matched the NICs by name when it chose the MAC address.
func (nets *Networks) SameNICIn(e input.Entry, other *input.Pod) (input.Entry, bool) {
	for _, theirs := range other.Entries {
		if theirs.Err != nil || theirs.MAC != e.MAC {
			continue
		}
		if theirs.Key.NAD() == e.Key.NAD() || nets.linkOf(theirs).SameLink(nets.linkOf(e)) {
			return theirs, true
		}
	}
	return input.Entry{}, false
}

// linkOf returns the link to which an attachment's NIC is connected. Pod annotations written by older versions don't
// record it, so it is then taken from the NAD.
func (nets *Networks) linkOf(e input.Entry) podnet.NIC {
	if e.NIC().Network != "" {
		return e.NIC()
	}
	r := nets.NADStatusOfPort(e.Key)
	if r.Conf == nil {
		return podnet.NIC{}
	}
	return r.Conf.Link()
}

// MigrationSource returns a NIC's entry in the pod that runs the guest, if the NIC's own pod p still waits for the guest.
// A migration's target inherits its grants from that entry.
func (nets *Networks) MigrationSource(p *input.Pod, e input.Entry) (source input.Entry, ok bool) {
	if !p.Launcher.Awaited() {
		return input.Entry{}, false
	}
	guest := nets.objects.PodRunningGuest(p, "")
	if guest == "" {
		return input.Entry{}, false
	}
	source, ok = nets.SameNICIn(e, nets.objects.Pods.Get(guest))
	if !ok || !nets.IsOnSegmentOf(source.Key, nets.NetworkOfPort(e.Key)) {
		return input.Entry{}, false
	}
	return source, true
}

// EntryWithGuest returns a NIC's entry in the pod in which its guest runs, or else e. The other pod of a migration has an older
// copy of the guest's lease.
func (nets *Networks) EntryWithGuest(p *input.Pod, e input.Entry) input.Entry {
	if p.VM == "" {
		return e
	}
	guest := nets.objects.Pods.Get(nets.objects.PodRunningGuest(p, ""))
	if guest == nil || guest == p || guest.Namespace != p.Namespace {
		return e
	}
	if theirs, ok := nets.SameNICIn(e, guest); ok && nets.IsOnSegmentOf(theirs.Key, nets.NetworkOfPort(e.Key)) {
		return theirs
	}
	return e
}

// AnyOtherPodOfNIC reports whether test returns true for the annotation entry of e's NIC in another active pod of p's VM.
// That may be on another network of the segment, since a migration can move a NIC there.
func (nets *Networks) AnyOtherPodOfNIC(p *input.Pod, e input.Entry, test func(*input.Pod, input.Entry) bool) bool {
	for _, name := range nets.objects.PodsOfGuest(p) {
		other := nets.objects.Pods.Get(name)
		if name == e.Key.PodName() || !other.Active {
			continue
		}
		theirs, ok := nets.SameNICIn(e, other)
		if ok && nets.IsOnSegmentOf(theirs.Key, nets.NetworkOfPort(e.Key)) && test(other, theirs) {
			return true
		}
	}
	return false
}

// AnyPodOfNIC is like AnyOtherPodOfNIC, but includes p.
func (nets *Networks) AnyPodOfNIC(p *input.Pod, e input.Entry, test func(*input.Pod, input.Entry) bool) bool {
	return test(p, e) || nets.AnyOtherPodOfNIC(p, e, test)
}
