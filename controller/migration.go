// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"cmp"
	"context"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// While a virtual machine migrates, it has two pods, each with a port. Only the port of the
// pod in which the guest runs (podnet.GuestPod) is enabled and has the addresses. The two
// ports change places in one transaction. If they are in two zones, each with its own database
// and controller, the former pod's controller goes first: it disables its port, and then says
// so in that pod's annotation.

// vmName returns the "namespace/name" of a pod's virtual machine; "" if there is none.
func vmName(namespace string, p *pod) string {
	if p == nil || p.vm == "" {
		return ""
	}
	return namespace + "/" + p.vm
}

// sameVM reports whether two ports belong to the same virtual machine, which may
// have its addresses on both.
func (s *sourceObjects) sameVM(a, b key) bool {
	vm := vmName(a.namespace, s.pods.get(a.podName()))
	return vm != "" && vm == vmName(b.namespace, s.pods.get(b.podName()))
}

// guestPod returns the pod in which the guest of a virtual machine runs; "" if it runs in none. It
// ignores the pod that without names.
func (s *sourceObjects) guestPod(vm, without string) string {
	var names []string
	var launchers []podnet.Launcher
	for name := range s.podsByVM.of(vm) {
		if p := s.pods.get(name); p.active && name != without {
			names, launchers = append(names, name), append(launchers, p.launcher)
		}
	}
	if i := podnet.GuestPod(launchers); i >= 0 {
		return names[i]
	}
	return ""
}

// migration is the state of a virtual machine's port in a migration.
type migration struct {
	// disabled means that the port leaves the addresses to another one, or waits for them.
	disabled bool
	// arrived means that the port is still disabled, but the guest already runs in its pod. Address
	// sets then have the addresses as this port's.
	arrived bool
	// note changes the annotation of the port's pod once the port's row is written; nil if
	// there is nothing to note.
	note func(annotation string) (string, error)
}

func (in *inputs) migration(k key, p *pod, e entry) migration {
	if p.vm == "" {
		return migration{}
	}
	vm := vmName(k.namespace, p)
	guest := in.objects.guestPod(vm, "")
	if guest == k.podName() {
		waits := in.awaitsYield(k, p, in.objects.guestPod(vm, guest))
		return migration{disabled: waits, arrived: waits}
	}
	if guest == "" {
		return migration{disabled: true} // the guest comes from another cluster
	}
	other := in.objects.pods.get(guest)
	theirs, ok := other.entry(portKey(k.nadKey, k.namespace, podObject(guest).name))
	if !ok || theirs.err != nil {
		return migration{} // only this pod joins the machine to the network
	}
	out := migration{disabled: true}
	if !p.launcher.Awaited() {
		if in.objects.mayBeElsewhere(other) && e.yieldedTo != other.uid {
			out.note = yielding(k, types.UID(other.uid))
		}
	} else if e.State != "" && theirs.State != "" && !e.sameLease(theirs) {
		out.note = following(k, other.annotation)
	}
	return out
}

// awaitsYield reports whether the port of the pod that a guest has migrated to must wait until
// another zone's controller has disabled the port of the former pod. It doesn't wait for a pod that
// is gone or on a dead node, since no guest runs there.
func (in *inputs) awaitsYield(k key, p *pod, former string) bool {
	h, other := in.rows.get(k), in.objects.pods.get(former)
	if other == nil || !p.launcher.Target || in.objects.placeOf(p) != here || in.objects.placeOf(other) != elsewhere || h.present && !h.disabled {
		return false
	}
	e, ok := other.entry(portKey(k.nadKey, k.namespace, podObject(former).name))
	return ok && e.yieldedTo != p.uid && !in.objects.onDeadNode(other)
}

// sameLease reports whether two entries have the same addresses and the same lease.
func (e entry) sameLease(other entry) bool {
	return slices.Equal(e.addrs, other.addrs) && slices.Equal(e.gateways, other.gateways) && e.Server == other.Server &&
		e.clientID() == other.clientID() && e.State == other.State && e.Expires.Equal(other.Expires) && e.Answer.Equal(other.Answer)
}

// givesWay returns the enabled ports of the same virtual machine. They may have the addresses that
// k is to get, so all must change in one transaction.
func (in *inputs) givesWay(k key) []key {
	var out []key
	for name := range in.objects.podsByVM.of(vmName(k.namespace, in.objects.pods.get(k.podName()))) {
		other := portKey(k.nadKey, k.namespace, podObject(name).name)
		if h := in.rows.get(other); other != k && h.present && !h.disabled {
			out = append(out, other)
		}
	}
	return out
}

// prepared changes the rows of a port whose pod doesn't have the guest: the port is disabled and
// has no addresses. Two ports with one address would have conflicting flows.
func prepared(rows nbdb.Rows, mac string) nbdb.Rows {
	rows.ACLs = nil
	for i := range rows.Ports {
		p := &rows.Ports[i]
		p.Addresses, p.PortSecurity, p.Enabled, p.DHCPv4Options = nil, []string{mac}, new(bool), ""
	}
	return rows
}

// yielding notes in a pod's annotation that its port was disabled in favor of another pod's.
func yielding(k key, to types.UID) func(string) (string, error) {
	return func(annotation string) (string, error) {
		return withEntry(annotation, k, func(e *podnet.Entry) {
			e.Migration = cmp.Or(e.Migration, &podnet.Migration{})
			e.Migration.YieldedTo = to
		})
	}
}

// following copies the state of a guest's lease from theirs, the annotation of the pod in which the
// guest runs, to the annotation of the pod that it is to migrate to.
func following(k key, theirs string) func(string) (string, error) {
	return func(annotation string) (string, error) {
		from, ok, err := podnet.EntryIn(theirs, k.nadKey)
		if !ok || err != nil {
			return annotation, err
		}
		return withEntry(annotation, k, func(e *podnet.Entry) {
			if e.Migration == nil || !e.Migration.Arrived { // else its own node knows better
				e.FollowLease(from)
			}
		})
	}
}

// noteMigration writes the note of a port's migration. It tries again until the note is
// written or there is another one.
func (l *loop) noteMigration(k key, note func(string) (string, error)) {
	if note == nil || l.learning.annotate == nil {
		return
	}
	l.annotatePod(k, writeTimeout, note, func(ctx context.Context, err error) {
		if err == nil || ctx.Err() != nil {
			return
		}
		l.log.Warn("can't write the state of a virtual machine's migration into the pod's annotation; trying again", "pod", k.podName(), "nad", k.nadKey, "err", err)
		l.pending.call(func(Database) { l.inputs.derivations.dueAt(k, time.Now().Add(minRetry)) })
	})
}
