// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"

// sameNICIn returns the annotation entry of e's NIC in another pod of the same VM, which is the entry with the same MAC
// address on the same link. The node daemon has already matched the NICs by name when it chose the MAC address.
func (nets *networks) sameNICIn(e annotationEntry, other *pod) (annotationEntry, bool) {
	for _, theirs := range other.entries {
		if theirs.err != nil || theirs.mac != e.mac {
			continue
		}
		if theirs.key.NAD() == e.key.NAD() || nets.linkOf(theirs).SameLink(nets.linkOf(e)) {
			return theirs, true
		}
	}
	return annotationEntry{}, false
}

// linkOf returns the link to which an attachment's NIC is connected. Pod annotations written by older versions don't
// record it, so it is then taken from the NAD.
func (nets *networks) linkOf(e annotationEntry) podnet.NIC {
	if e.nic().Network != "" {
		return e.nic()
	}
	r := nets.nadStatusOfPort(e.key)
	if r.conf == nil {
		return podnet.NIC{}
	}
	return r.conf.Link()
}

// migrationSource returns a NIC's entry in the pod that runs the guest, if the NIC's own pod p still waits for the guest.
// A migration's target inherits its grants from that entry.
func (nets *networks) migrationSource(p *pod, e annotationEntry) (source annotationEntry, ok bool) {
	if !p.launcher.Awaited() {
		return annotationEntry{}, false
	}
	guest := nets.objects.podRunningGuest(p, "")
	if guest == "" {
		return annotationEntry{}, false
	}
	source, ok = nets.sameNICIn(e, nets.objects.pods.Get(guest))
	if !ok || !nets.isOnSegmentOf(source.key, nets.networkOfPort(e.key)) {
		return annotationEntry{}, false
	}
	return source, true
}

// anyOtherPodOfNIC reports whether test returns true for the annotation entry of e's NIC in another active pod of p's VM.
// That may be on another network of the segment, since a migration can move a NIC there.
func (nets *networks) anyOtherPodOfNIC(p *pod, e annotationEntry, test func(*pod, annotationEntry) bool) bool {
	for _, name := range nets.objects.podsOfGuest(p) {
		other := nets.objects.pods.Get(name)
		if name == e.key.PodName() || !other.active {
			continue
		}
		theirs, ok := nets.sameNICIn(e, other)
		if ok && nets.isOnSegmentOf(theirs.key, nets.networkOfPort(e.key)) && test(other, theirs) {
			return true
		}
	}
	return false
}

// anyPodOfNIC is like anyOtherPodOfNIC, but includes p.
func (nets *networks) anyPodOfNIC(p *pod, e annotationEntry, test func(*pod, annotationEntry) bool) bool {
	return test(p, e) || nets.anyOtherPodOfNIC(p, e, test)
}
