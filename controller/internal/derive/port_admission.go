// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"cmp"
	"fmt"
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// admittedPort is an attachment that has passed all checks, and so gets a port.
type admittedPort struct {
	key   rowgroup.Key
	pod   *pod
	entry annotationEntry
	// nad is nil if the NAD is not served, and only the backup copy of its row in the pod's annotation keeps the port
	// on its network.
	nad     *nad
	network string
	layout  topologyLayout
	// addrs are those of the attachment's own addresses that the port may use, IPv4 first, and virtual those of its virtual IPs.
	addrs, virtual []netip.Addr
}

// admitPort decides whether an attachment gets a port. If ok is false, out is the port's whole outcome. Otherwise out
// holds only the problems that were found on the way. The checks below return their results in the same way.
func (pp *podPorts) admitPort(k rowgroup.Key) (port admittedPort, out Outcome, ok bool) {
	p, e, out, ok := pp.admitPod(k)
	if !ok {
		return admittedPort{}, out, false
	}
	n, status, ofNAD, ok := pp.admitNAD(k, p, e)
	if !ok {
		return admittedPort{}, ofNAD, false
	}
	port, out, ok = pp.admitToNetwork(k, p, e, status)
	port.nad = n
	out.Problems = append(ofNAD.Problems, out.Problems...)
	return port, out, ok
}

// admitPod checks that a port's pod is active in our zone and that its annotation has an entry for the port, valid or
// not. An existing port is kept if the pod's node is unknown or its annotation can't be read.
func (pp *podPorts) admitPod(k rowgroup.Key) (p *pod, e annotationEntry, out Outcome, ok bool) {
	p = pp.objects.pods.Get(k.PodName())
	if p == nil || !p.active {
		return nil, annotationEntry{}, Outcome{}, false
	}
	switch pp.objects.locationOf(p) {
	case onUnknownNode:
		return nil, annotationEntry{}, Outcome{Keep: true}, false
	case inOtherZone:
		return nil, annotationEntry{}, Outcome{}, false
	}
	if p.entries == nil {
		return nil, annotationEntry{}, Outcome{Keep: true}, false
	}
	e, ok = p.entry(k)
	return p, e, Outcome{}, ok
}

// admitNAD checks that an attachment's entry in the pod's annotation is valid and that its NAD accepts it. status names
// the port's network. served is the NAD, or nil if that is not served.
func (pp *podPorts) admitNAD(k rowgroup.Key, p *pod, e annotationEntry) (served *nad, status nadStatus, out Outcome, ok bool) {
	n := pp.objects.nads.Get(k.NAD())
	if n == nil || !n.ours {
		mistyped := n != nil && n.mayBeTypoOf(pp.objects.plugin) && pp.networks.lastKnownPort(k).present
		keep := n == nil && e.err == nil || pp.rows.Get(k).outlivesNAD || mistyped
		if !keep {
			return nil, nadStatus{}, Outcome{}, false
		}
		if n == nil {
			return pp.admitWithoutNAD(k, e, "NetworkAttachmentDefinition %s does not exist", k.NAD())
		}
		return pp.admitWithoutNAD(k, e, "NetworkAttachmentDefinition %s is no longer a DHCP network of plugin type %s", k.NAD(), pp.objects.plugin)
	}
	if e.err != nil {
		return nil, nadStatus{}, rejectPort(k, true, podevent.InvalidAnnotation, "%v", e.err), false
	}
	status = pp.networks.nads.Get(k.NAD())
	if status.conf == nil {
		return pp.admitWithoutNAD(k, e, "NetworkAttachmentDefinition %s is rejected: %s", k.NAD(), status.message)
	}
	if n.hasInvalidJSONKey() && p.isAttaching(e) && !pp.networks.lastKnownPort(k).present {
		out = rejectPort(k, false, podevent.NetworkUnusable, "NetworkAttachmentDefinition %s rejects new attachments: %v", k.NAD(), n.err)
		return nil, nadStatus{}, out, false
	}
	return n, status, Outcome{}, true
}

// admitWithoutNAD returns admitNAD's results for a port whose NAD is not served, for the reason in the message. Such a port
// is kept unchanged until the pod's annotation has a backup copy of its row. After that the port is derived from the
// annotation again, on the network that the copy names.
func (pp *podPorts) admitWithoutNAD(k rowgroup.Key, e annotationEntry, format string, args ...any) (*nad, nadStatus, Outcome, bool) {
	kept := rejectPort(k, true, podevent.NetworkUnusable, format, args...)
	status := pp.networks.nadStatusOfPort(k)
	if status.conf == nil || e.err != nil {
		return nil, nadStatus{}, kept, false
	}
	return nil, status, Outcome{Problems: kept.Problems}, true
}

// admitToNetwork checks that no other port on a served network has the name, MAC address or DHCP client identifier of a
// valid attachment. It also holds a new port back until the pod's previous address is in its annotation.
func (pp *podPorts) admitToNetwork(k rowgroup.Key, p *pod, e annotationEntry, status nadStatus) (port admittedPort, out Outcome, ok bool) {
	network := status.network
	pp.rows.DependOn(rowgroup.Network(network)) // the port can be created once its switch exists
	if other, found := pp.portNameCollision(p, k); found {
		out = rejectPort(k, false, podevent.NameCollision, "attachment %s gets no port, since the port of attachment %s has the same name", k.NADKey(), other.NADKey())
		return admittedPort{}, out, false
	}
	layout := pp.networks.layoutOf(status.conf)
	if err := cmp.Or(layout.checkMAC(e.mac), pp.arbiter.checkNotVirtualMAC(k, e.mac, network)); err != nil {
		out = rejectPort(k, false, podevent.MACAddressInUse, "MAC address %s is in use on network %q: %v", e.mac, network, err)
		out.Problems[0].Reserved = e.mac
		out.Problems[0].Fact = podevent.Fact{Attachment: k.NADKey(), MAC: e.mac}
		return admittedPort{}, out, false
	}
	if holder, found := pp.arbiter.macHolder(k, e.mac, network); found {
		out = rejectPort(k, false, podevent.MACAddressInUse, "MAC address %s is in use on network %q by pod %s (attachment %s)",
			e.mac, network, holder.PodName(), holder.NADKey())
		if theirs := pp.networks.networkOfPort(holder); theirs != network && theirs != "" {
			out.Problems[0].Message += fmt.Sprintf(", whose network %q is on the same VLAN", theirs)
		}
		out.Problems[0].Fact = podevent.Fact{Attachment: k.NADKey(), MAC: e.mac, Holder: asHolder(holder)}
		return admittedPort{}, out, false
	}
	allowed, problems, clientTaken := pp.arbiter.allowedAddresses(e, network)
	if clientTaken {
		if p.vm == "" {
			return admittedPort{}, Outcome{Problems: problems}, false
		}
		e.ClientID = "" // the guest chose this identifier, and needs its port to try another one
	}
	if wait := pp.previous.waitForAddress(k, p, e, network); wait != nil {
		wait.Problems = problems
		return admittedPort{}, *wait, false
	}
	port = admittedPort{key: k, pod: p, entry: e, network: network, layout: layout}
	port.addrs, port.virtual = allowed.Own().Addrs(), allowed.Where(portaddr.Address.IsShared).Addrs()
	return port, Outcome{Problems: problems}, true
}

// portNameCollision returns another attachment of the pod whose port has the same name as k's and takes precedence. This
// is possible because the n-th additional attachment of NAD x has the same port name as the first attachment of a NAD
// named x-n.
func (pp *podPorts) portNameCollision(p *pod, k rowgroup.Key) (rowgroup.Key, bool) {
	for other := range pp.ports.byPod.Get(k.PodName()) {
		if other != k && podnet.Prefix(other.NADKey()) == podnet.Prefix(k.NADKey()) {
			pp.rows.DependOn(other) // its row may block the name until it is gone
		}
	}
	for _, e := range p.entries {
		other := e.key
		n := pp.objects.nads.Get(other.NAD())
		ours := n != nil && n.ours || pp.objects.ownPortRecord(p, e) != nil
		if other == k || !ours || podnet.Prefix(other.NADKey()) != podnet.Prefix(k.NADKey()) {
			continue
		}
		if has := pp.networks.lastKnownPort(other).present; has || !pp.networks.lastKnownPort(k).present && other.NADKey() < k.NADKey() {
			return other, true
		}
	}
	return rowgroup.Key{}, false
}

// rejectPort returns the outcome for a port that can't be created now, with one problem. If keep is true, an existing
// port is left unchanged, which is for cases in which too little is known to change or delete it.
func rejectPort(k rowgroup.Key, keep bool, reason, format string, args ...any) Outcome {
	return Outcome{Keep: keep, Problems: []problem.Problem{problem.New(object.Pod(k.PodName()), reason, fmt.Sprintf(format, args...))}}
}

// asHolder names a port in the facts of another port's problem.
func asHolder(k rowgroup.Key) podevent.Holder {
	return podevent.Holder{Namespace: k.Namespace(), Pod: k.Pod(), Attachment: k.NADKey()}
}
