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

// anyOtherPodOfNIC reports whether test returns true for the annotation entry of e's NIC in another active pod of p's
// VM, on the same network.
func (nets *networks) anyOtherPodOfNIC(p *pod, e annotationEntry, test func(*pod, annotationEntry) bool) bool {
	return nets.anyOtherPodOfNICOnSegment(p, e, func(other *pod, theirs annotationEntry) bool {
		return nets.networkOfPort(theirs.key) == nets.networkOfPort(e.key) && test(other, theirs)
	})
}

// anyOtherPodOfNICOnSegment is like anyOtherPodOfNIC, but includes the other networks of the segment. A migration can move
// a NIC to one of these.
func (nets *networks) anyOtherPodOfNICOnSegment(p *pod, e annotationEntry, test func(*pod, annotationEntry) bool) bool {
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
