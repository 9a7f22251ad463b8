// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portrows

import (
	"cmp"
	"fmt"
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/arbiter"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/grants"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/guests"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/learning"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/netdef"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/policyrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/uplink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// Ports derives the logical switch ports of pods.
type Ports struct {
	derivations *derivation.Graph
	failures    *derivation.Failures
	objects     *input.Objects
	rows        *nbrows.Existing
	ports       *input.PortIndexes
	networks    *netdef.Networks
	ranges      *grants.Ranges
	arbiter     *arbiter.Arbiter
	learner     *learning.Learner
	adoptions   *guests.Adoptions
	migrations  *guests.Migrations
	previous    *guests.PreviousAddresses
	answers     *guests.DHCPAnswers
	policies    *policyrows.Policies

	// derived caches the results of DesiredPort during one round of the controller's loop. A port is removed from it
	// when something that its result depends on changes.
	derived map[rowgroup.Key]derived.Outcome
}

// New returns the rules for ports. DesiredPort caches its results in outcomes. The caller must clear that map in each
// round, and remove a port from it when the port becomes due.
func New(
	in input.Facts,
	nets *netdef.Networks,
	ranges *grants.Ranges,
	arb *arbiter.Arbiter,
	learner *learning.Learner,
	ad *guests.Adoptions,
	mig *guests.Migrations,
	previous *guests.PreviousAddresses,
	answers *guests.DHCPAnswers,
	policies *policyrows.Policies,
	outcomes map[rowgroup.Key]derived.Outcome,
) *Ports {
	return &Ports{
		derivations: in.Derivations,
		failures:    in.Failures,
		objects:     in.Objects,
		rows:        in.Rows,
		ports:       in.Ports,
		networks:    nets,
		ranges:      ranges,
		arbiter:     arb,
		learner:     learner,
		adoptions:   ad,
		migrations:  mig,
		previous:    previous,
		answers:     answers,
		policies:    policies,
		derived:     outcomes,
	}
}

// maxDerivedPorts limits how many results of DesiredPort are cached in one round of the controller's loop. After a
// start all ports are derived in one round, and caching them all would take more memory than the rest of the State.
const maxDerivedPorts = 100

// DesiredPort returns the rows that a port should have, and its problems. It reuses the result from earlier in this
// round of the controller's loop if nothing has changed since. Only the port's own derivation may call it.
func (pp *Ports) DesiredPort(k rowgroup.Key) derived.Outcome {
	known := pp.derived
	out, ok := known[k]
	if !ok {
		if bug := pp.failures.Catcher.Do(derivation.WorkDerive, k.String(), func() { out = pp.removeIfReservedMAC(k, pp.derivePort(k)) }); bug != nil {
			out = pp.FailedPort(k, bug)
		}
		if len(known) < maxDerivedPorts {
			known[k] = out
		}
	}
	return out
}

// FailedPort returns the outcome for a port whose derivation has panicked. It keeps its row as long as its pod runs here.
func (pp *Ports) FailedPort(k rowgroup.Key, bug error) derived.Outcome {
	if _, _, out, ok := pp.admitPod(k); !ok {
		return out
	}
	return rejectPort(k, true, podevent.InternalError, "the port of attachment %s is neither created nor changed: %v", k.NADKey(), bug)
}

// removeIfReservedMAC changes an outcome that keeps an existing port into one that deletes it, if the port has the MAC
// address of a node or router.
func (pp *Ports) removeIfReservedMAC(k rowgroup.Key, out derived.Outcome) derived.Outcome {
	if !out.Keep {
		return out
	}
	if err := pp.networks.CheckPortLacksReservedMAC(k); err != nil {
		h := pp.rows.Get(k)
		message := fmt.Sprintf("MAC address %s is in use on network %q: %v", h.MAC, h.Network, err)
		return derived.Outcome{Problems: append(out.Problems, problem.New(object.Pod(k.PodName()), podevent.MACAddressInUse, message))}
	}
	return out
}

// derivePort decides whether an attachment gets a port, and if so, derives the port's rows.
func (pp *Ports) derivePort(k rowgroup.Key) derived.Outcome {
	port, out, ok := pp.admitPort(k)
	if !ok {
		return out
	}
	adoption := pp.adoptions.Derive(k, port.pod, port.entry, port.network)
	problems := append(out.Problems, adoption.Problems...)
	if adoption.HoldsPort {
		return derived.Outcome{Keep: true, Problems: problems, Adoption: adoption.AdoptionStep}
	}
	out = pp.portOutcome(port, problems)
	out.Adoption = adoption.AdoptionStep
	return out
}

// AwaitsRelease reports whether a port that is no longer wanted should be kept until its pod's DHCP RELEASE has passed.
// A guest sends none when its pod ends, and neither does a pod on a dead node. A port that has the MAC address of a
// node or router is never kept.
func (pp *Ports) AwaitsRelease(k rowgroup.Key, existing nbdb.Rows) bool {
	if pp.networks.CheckPortLacksReservedMAC(k) != nil {
		return false
	}
	for _, port := range existing.Ports {
		if pp.arbiter.HasSuccessor(k, port.Options["iface-id-ver"]) {
			return false
		}
	}
	return pp.rows.Get(k).SendsRelease && !pp.objects.IsTerminatingOnDeadNode(k)
}

// admittedPort is an attachment that has passed all checks, and so gets a port.
type admittedPort struct {
	key   rowgroup.Key
	pod   *input.Pod
	entry input.Entry
	// nad is nil if the NAD is not served, and only the backup copy of its row in the pod's annotation keeps the port
	// on its network.
	nad     *input.NAD
	network string
	layout  netdef.Layout
	uplink  uplink.Settings
	// addrs are those of the attachment's own addresses that the port may use, IPv4 first, and virtual those of its virtual IPs.
	addrs, virtual []netip.Addr
}

// admitPort decides whether an attachment gets a port. If ok is false, out is the port's whole outcome. Otherwise out
// holds only the problems that were found on the way. The checks below return their results in the same way.
func (pp *Ports) admitPort(k rowgroup.Key) (port admittedPort, out derived.Outcome, ok bool) {
	p, e, out, ok := pp.admitPod(k)
	if !ok {
		return admittedPort{}, out, false
	}
	n, status, ofNAD, ok := pp.admitNAD(k, p, e)
	if !ok {
		return admittedPort{}, ofNAD, false
	}
	if n != nil {
		if out, ok := pp.admitOnNode(p, e, status.Conf); !ok {
			return admittedPort{}, out, false
		}
	}
	port, out, ok = pp.admitToNetwork(k, p, e, status)
	port.nad = n
	out.Problems = append(ofNAD.Problems, out.Problems...)
	return port, out, ok
}

// admitPod checks that a port's pod is active in our zone and that its annotation has an entry for the port, valid or
// not. An existing port is kept if the pod's node is unknown or its annotation can't be read.
func (pp *Ports) admitPod(k rowgroup.Key) (p *input.Pod, e input.Entry, out derived.Outcome, ok bool) {
	p = pp.objects.Pods.Get(k.PodName())
	if p == nil || !p.Active {
		return nil, input.Entry{}, derived.Outcome{}, false
	}
	switch pp.objects.LocationOf(p) {
	case input.OnUnknownNode:
		return nil, input.Entry{}, derived.Outcome{Keep: true}, false
	case input.InOtherZone:
		return nil, input.Entry{}, derived.Outcome{}, false
	}
	if p.Entries == nil {
		return nil, input.Entry{}, derived.Outcome{Keep: true}, false
	}
	e, ok = p.Entry(k)
	return p, e, derived.Outcome{}, ok
}

// admitNAD checks that an attachment's entry in the pod's annotation is valid and that its NAD accepts it. status names
// the port's network. served is the NAD, or nil if that is not served.
func (pp *Ports) admitNAD(k rowgroup.Key, p *input.Pod, e input.Entry) (served *input.NAD, status netdef.NADStatus, out derived.Outcome, ok bool) {
	n := pp.objects.NADs.Get(k.NAD())
	if n == nil || !n.Ours {
		mistyped := n != nil && n.MayBeTypoOf(pp.objects.Plugin) && pp.networks.LastKnownPort(k).Present
		keep := n == nil && e.Err == nil || pp.rows.Get(k).OutlivesNAD || mistyped
		if !keep {
			return nil, netdef.NADStatus{}, derived.Outcome{}, false
		}
		if n == nil {
			return pp.admitWithoutNAD(k, e, "NetworkAttachmentDefinition %s does not exist", k.NAD())
		}
		return pp.admitWithoutNAD(k, e, "NetworkAttachmentDefinition %s is no longer a DHCP network of plugin type %s", k.NAD(), pp.objects.Plugin)
	}
	if e.Err != nil {
		return nil, netdef.NADStatus{}, rejectPort(k, true, podevent.InvalidAnnotation, "%v", e.Err), false
	}
	status = pp.networks.NADs.Get(k.NAD())
	if status.Conf == nil {
		return pp.admitWithoutNAD(k, e, "NetworkAttachmentDefinition %s is rejected: %s", k.NAD(), status.Message)
	}
	if n.HasInvalidJSONKey() && p.IsAttaching(e) && !pp.networks.LastKnownPort(k).Present {
		out = rejectPort(k, false, podevent.NetworkUnusable, "NetworkAttachmentDefinition %s rejects new attachments: %v", k.NAD(), n.Err)
		return nil, netdef.NADStatus{}, out, false
	}
	return n, status, derived.Outcome{}, true
}

// admitWithoutNAD returns admitNAD's results for a port whose NAD is not served, for the reason in the message. Such a port
// is kept unchanged until the pod's annotation has a backup copy of its row. After that the port is derived from the
// annotation again, on the network that the copy names.
func (pp *Ports) admitWithoutNAD(k rowgroup.Key, e input.Entry, format string, args ...any) (*input.NAD, netdef.NADStatus, derived.Outcome, bool) {
	kept := rejectPort(k, true, podevent.NetworkUnusable, format, args...)
	status := pp.networks.NADStatusOfPort(k)
	if status.Conf == nil || e.Err != nil {
		return nil, netdef.NADStatus{}, kept, false
	}
	return nil, status, derived.Outcome{Problems: kept.Problems}, true
}

// admitToNetwork checks that no other port on a served network has the name, MAC address or DHCP client identifier of a
// valid attachment. It also holds a new port back until the pod's previous address is in its annotation.
func (pp *Ports) admitToNetwork(k rowgroup.Key, p *input.Pod, e input.Entry, status netdef.NADStatus) (port admittedPort, out derived.Outcome, ok bool) {
	network := status.Network
	pp.rows.DependOn(rowgroup.Network(network)) // the port can be created once its switch exists
	if other, found := pp.PortNameCollision(p, k); found {
		out = rejectPort(k, false, podevent.NameCollision, "attachment %s gets no port, since the port of attachment %s has the same name", k.NADKey(), other.NADKey())
		return admittedPort{}, out, false
	}
	layout := pp.networks.LayoutOf(status.Conf)
	if err := cmp.Or(layout.CheckMAC(e.MAC), pp.arbiter.CheckNotVirtualMAC(k, e.MAC, network)); err != nil {
		out = rejectPort(k, false, podevent.MACAddressInUse, "MAC address %s is in use on network %q: %v", e.MAC, network, err)
		out.Problems[0].Reserved = e.MAC
		out.Problems[0].Fact = podevent.Fact{Attachment: k.NADKey(), MAC: e.MAC}
		return admittedPort{}, out, false
	}
	if holder, found := pp.arbiter.MACHolder(k, e.MAC, network); found {
		out = rejectPort(k, false, podevent.MACAddressInUse, "MAC address %s is in use on network %q by pod %s (attachment %s)",
			e.MAC, network, holder.PodName(), holder.NADKey())
		if theirs := pp.networks.NetworkOfPort(holder); theirs != network && theirs != "" {
			out.Problems[0].Message += fmt.Sprintf(", whose network %q is on the same VLAN", theirs)
		}
		out.Problems[0].Fact = podevent.Fact{Attachment: k.NADKey(), MAC: e.MAC, Holder: arbiter.AsHolder(holder)}
		return admittedPort{}, out, false
	}
	allowed, problems, clientTaken := pp.arbiter.AllowedAddresses(e, network)
	if clientTaken {
		if p.VM == "" {
			return admittedPort{}, derived.Outcome{Problems: problems}, false
		}
		e.ClientID = "" // the guest chose this identifier, and needs its port to try another one
	}
	if wait := pp.previous.WaitForAddress(k, p, e, network); wait != nil {
		wait.Problems = problems
		return admittedPort{}, *wait, false
	}
	port = admittedPort{key: k, pod: p, entry: e, network: network, layout: layout, uplink: uplink.Of(status.Conf)}
	port.addrs, port.virtual = allowed.Own().Addrs(), allowed.Where(portaddr.Address.IsShared).Addrs()
	return port, derived.Outcome{Problems: problems}, true
}

// PortNameCollision returns another attachment of the pod whose port has the same name as k's and takes precedence. This
// is possible because the n-th additional attachment of NAD x has the same port name as the first attachment of a NAD
// named x-n.
func (pp *Ports) PortNameCollision(p *input.Pod, k rowgroup.Key) (rowgroup.Key, bool) {
	for other := range pp.ports.ByPod.Get(k.PodName()) {
		if k.SharesPortName(other) {
			pp.rows.DependOn(other) // its row may block the name until it is gone
		}
	}
	for _, e := range p.WithPortNameOf(k) {
		other := e.Key
		n := pp.objects.NADs.Get(other.NAD())
		ours := n != nil && n.Ours || pp.objects.OwnPortRecord(p, e) != nil
		if !ours {
			continue
		}
		if has := pp.networks.LastKnownPort(other).Present; has || !pp.networks.LastKnownPort(k).Present && other.NADKey() < k.NADKey() {
			return other, true
		}
	}
	return rowgroup.Key{}, false
}

// rejectPort returns the outcome for a port that can't be created now, with one problem. If keep is true, an existing
// port is left unchanged, which is for cases in which too little is known to change or delete it.
func rejectPort(k rowgroup.Key, keep bool, reason, format string, args ...any) derived.Outcome {
	return derived.Outcome{Keep: keep, Problems: []problem.Problem{problem.New(object.Pod(k.PodName()), reason, fmt.Sprintf(format, args...))}}
}
