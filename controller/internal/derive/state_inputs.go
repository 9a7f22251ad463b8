// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"maps"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/learning"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/nodeaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/packed"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/storedlease"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// PodUpdate holds what the caller of SetPod has to act on at once.
type PodUpdate struct {
	// Attached means that the pod is in our zone, and that its annotation lists attachments or can't be read.
	Attached bool
	// Problems lists the problems of the pod's annotation as a whole, rather than of one attachment.
	Problems []problem.Problem
	// Guests lists the changes to those of the pod's existing ports for which OVN may have learned MAC bindings.
	Guests []learning.GuestUpdate
}

// SetPod stores a pod; nil means that it is gone.
func (st *State) SetPod(o object.Ref, from *corev1.Pod) PodUpdate {
	if from == nil {
		return st.readPod(o, nil, nil)
	}
	return st.readPod(o, func() *corev1.Pod { return from }, func() *packed.Pod { return packed.NewPod(from) })
}

// SetPackedPod is like SetPod for a pod that exists. If it keeps the pod packed, it shares the memory with the caller.
func (st *State) SetPackedPod(o object.Ref, from *packed.Pod) PodUpdate {
	if st.in.Objects.StaysPacked(from) {
		return PodUpdate{} // as after most changes of a pod's status
	}
	return st.readPod(o, from.Unpack, func() *packed.Pod { return from })
}

// readPod stores the pod that the two functions return in its two forms. They are nil if the pod is gone.
func (st *State) readPod(o object.Ref, plain func() *corev1.Pod, pack func() *packed.Pod) (update PodUpdate) {
	if plain == nil {
		st.in.Failures.Read(o, func() { update = st.setPod(o, nil) }, func(error) { st.storePod(o.NamespacedName(), nil) })
		return update
	}
	st.in.Failures.Read(o, func() {
		p := input.ParsePod(plain(), st.in.Objects.Annotation)
		if st.in.Objects.MayPack(p) {
			p.Packed = pack()
		}
		update = st.setPod(o, p)
	}, func(bug error) { st.storePod(o.NamespacedName(), input.StandInPod(plain(), bug)) })
	return update
}

func (st *State) setPod(o object.Ref, p *input.Pod) PodUpdate {
	name := o.NamespacedName()
	update := PodUpdate{Guests: st.learner.GuestUpdates(st.in.Objects.Pods.Get(name), p)}
	st.storePod(name, p)
	if st.in.Objects.LocationOf(p) == input.InOurZone {
		update.Attached = p.Err != nil || len(p.Entries) > 0
		update.Problems = p.AnnotationProblems(o)
	}
	return update
}

// storePod stores a pod; nil means that it is gone.
func (st *State) storePod(name string, p *input.Pod) {
	old := st.in.Objects.Pods.Get(name)
	if !st.in.Objects.Pods.Set(name, p) {
		return
	}
	if p != nil {
		st.indexNewPod(name, p, old) // add before removing, so that an unchanged element doesn't appear to change
	}
	if old != nil {
		st.indexPod(name, old, -1)
	}
	st.previous.RememberRemovedAddresses(old, p)
	st.leases.ForgetReads(old, p)
}

// indexNewPod adds a pod that has just replaced old to the indexes. If that panics, it puts old back and removes what it
// has added: the removal takes the same steps, and so panics at the same point.
func (st *State) indexNewPod(name string, p, old *input.Pod) {
	indexed := false
	defer func() {
		if !indexed {
			st.in.Objects.Pods.Set(name, old)
			st.indexPod(name, p, -1)
		}
	}()
	st.indexPod(name, p, +1)
	indexed = true
}

// indexPod adds a pod to the indexes if n is 1, and removes it if n is -1.
func (st *State) indexPod(name string, p *input.Pod, n int) {
	st.in.Objects.IndexPod(name, p, n)
	if p.Packed == nil {
		st.indexPorts(name, p, n)
	} else {
		st.indexPortsOfPackedPod(p, n)
	}
	for _, e := range p.Entries {
		if !p.Active || e.Err != nil {
			continue
		}
		st.in.IndexEntry(p, e, n)
		st.grantStatus.CountEntry(p, e, n)
		if !p.Terminating {
			st.attachments.add(p.Node, n)
		}
		st.adopted.Needed = st.adopted.Needed || len(e.AdoptedGrants()) > 0
	}
}

// indexPorts adds a pod's ports to the indexes and starts their derivations if n is 1, and removes them if n is -1.
func (st *State) indexPorts(name string, p *input.Pod, n int) {
	for _, e := range p.Entries {
		st.in.Ports.IndexByPodAndNAD(name, e.Key, n)
		if n > 0 {
			st.in.Derivations.Begin(e.Key)
		}
	}
}

// indexPortsOfPackedPod is like indexPorts, but leaves it to remotePorts which derivations start.
func (st *State) indexPortsOfPackedPod(p *input.Pod, n int) {
	for _, e := range p.Entries {
		st.in.Ports.IndexByNAD(e.Key, n)
		if n > 0 {
			st.remote.add(e.Key, p.Packed)
		}
	}
}

// SetNamespace stores a namespace, and returns its problems. nil means that it is gone.
func (st *State) SetNamespace(name string, from *unstructured.Unstructured) (problems []problem.Problem) {
	var labels map[string]string
	if from != nil {
		labels = map[string]string{corev1.LabelMetadataName: name}
		maps.Copy(labels, from.GetLabels())
	}
	old := st.in.Objects.Namespaces.Peek(name)
	st.in.Objects.Namespaces.Set(name, labels, labels != nil) // first, so that policies have the labels even after a panic
	st.in.Failures.Read(object.Ref{Kind: object.KindNamespace, Name: name}, func() {
		st.ranges.NamespaceChanged(name, old, labels)
		problems = st.logging.SetFromNamespace(name, from)
	}, nil)
	return problems
}

// SetOtherNetworkOwner records which other program owns a network's rows. holder is a description for the problems of
// the network's NADs, and "" means that we may serve the network.
func (st *State) SetOtherNetworkOwner(network, holder string) {
	st.networks.SetOtherOwner(network, holder)
}

// SetLeftToOtherPlugin records whether a network is left to a controller of the type ovn-dhcp. If that has changed, the caller has to
// store its NADs again.
func (st *State) SetLeftToOtherPlugin(network string, isLeft bool) (changed bool) {
	left := st.in.Objects.LeftToOtherPlugin
	changed = left[network] != isLeft
	delete(left, network)
	if isLeft {
		left[network] = true
	}
	return changed
}

// SetNAD stores a NetworkAttachmentDefinition. nil means that it is gone; the result is the zero value then.
func (st *State) SetNAD(o object.Ref, from *unstructured.Unstructured) (info input.NADInfo) {
	old := st.ranges.NetworkOfNAD(o.NamespacedName())
	info = st.in.SetNAD(o, from)
	if now := st.ranges.NetworkOfNAD(o.NamespacedName()); now != old {
		st.ranges.NADChanged(o.NamespacedName(), old, now)
		st.grantStatus.NADMoved(o.NamespacedName(), old, now)
	}
	return info
}

// SetNode stores a node; nil means that it is deleted. If the node has changed, SetNode returns the pods on it, which
// the caller has to store again with SetPod.
func (st *State) SetNode(name string, from *corev1.Node) (pods []object.Ref) {
	st.attachments.add(name, 0) // The node may have joined or left the zone.
	return st.in.Objects.SetNode(name, from)
}

// SetNodeAddresses stores what is known about a node's own addresses. It returns an error if that has changed and is
// partly invalid. The valid parts count even then.
func (st *State) SetNodeAddresses(name string, evidence nodeaddr.Evidence) (err error) {
	st.in.Failures.Read(object.Ref{Kind: object.KindNode, Name: name}, func() { err = st.in.NodeAddrs.Set(name, evidence) }, nil)
	return err
}

// SetChassis stores the sorted names of all chassis, by their host names.
func (st *State) SetChassis(byHost map[string][]string) {
	st.gateways.SetChassis(byHost)
}

// SetPhysicalNetworks stores the physical networks that each chassis has a bridge mapping for.
func (st *State) SetPhysicalNetworks(byChassis map[string][]string) {
	st.gateways.SetPhysicalNetworks(byChassis)
}

// SetPolicy stores a MultiNetworkPolicy or a NetworkQoS, and reports whether it has changed. nil means that it is gone.
func (st *State) SetPolicy(o object.Ref, from *unstructured.Unstructured) (changed bool) {
	return st.policies.Set(o, from)
}

// ForgetPreviousAddress forgets a client's previous address, so that its port no longer waits for the address to be
// written. A stored lease is kept.
func (st *State) ForgetPreviousAddress(k rowgroup.Key, c derived.DHCPClient) {
	st.previous.MarkWritten(k, c)
}

// SetWhyLayer2Unsupported records why this installation can't have layer2 networks. "" means that it can.
func (st *State) SetWhyLayer2Unsupported(why string) {
	st.networks.SetWhyLayer2Unsupported(why)
}

// SetRows records which rows the database has for the port, network or policy with key k.
func (st *State) SetRows(k rowgroup.Key, owned nbdb.Rows) {
	st.readRows(k, func() {
		st.storeRows(k, nbrows.Summarize(k, owned))
		st.storeNetworkRows(k, owned)
	})
}

// RecordWrite records which rows were written for the port, network or policy with key k. A write doesn't change
// whether OVN has bound a port.
func (st *State) RecordWrite(k rowgroup.Key, rows nbdb.Rows) {
	st.readRows(k, func() {
		now := nbrows.Summarize(k, rows)
		now.Bound = now.Present && st.in.Rows.Peek(k).Bound
		st.storeRows(k, now)
		st.storeNetworkRows(k, rows)
	})
}

func (st *State) readRows(k rowgroup.Key, store func()) {
	_ = st.in.Failures.Contain(derivation.Task{Work: derivation.WorkRead, Subject: k.String()}, func() []object.Ref { return st.blamedFor(k) }, store) // TakeFailures reports it
}

// storeNetworkRows records what the rows of a network or of its transit switch say beyond their summary.
func (st *State) storeNetworkRows(k rowgroup.Key, rows nbdb.Rows) {
	if k.Kind == rowgroup.KindNetwork {
		st.in.Rows.StoreTopology(k.Network(), rows.Switches)
		st.gateways.Remember(k.Network(), rows)
	}
	if k.Kind == rowgroup.KindTransit {
		st.networks.Transits.Remember(k.Network(), rows)
	}
}

func (st *State) storeRows(k rowgroup.Key, now nbrows.Summary) {
	old := st.in.Rows.Peek(k)
	if old == now {
		return
	}
	if k.IsPort() && !old.Present {
		st.previous.RememberAddressOfRow(k, now)
	}
	if now.Present {
		st.in.Derivations.Begin(k)
	}
	st.in.Rows.Set(k, now)
	if now.Present {
		st.in.IndexRows(k, now, +1) // add before removing, so that an unchanged element doesn't appear to change
	} else {
		st.learner.ForgetPort(k) // a later port with this name is a different port
	}
	if old.Present {
		st.in.IndexRows(k, old, -1)
	}
}

// SetZonePublishes records whether a zone publishes the leases of its VMs. If that has changed, it returns the zone's
// pods, which the caller has to store again with SetPod.
func (st *State) SetZonePublishes(zone string, publishes bool) (pods []object.Ref) {
	return st.in.Objects.SetZonePublishes(zone, publishes)
}

// BeginLeaseRead records that the caller has started the read in a port's Outcome.
func (st *State) BeginLeaseRead(port rowgroup.Key, read *derived.LeaseRead) {
	st.leases.BeginRead(port, read)
}

// EndLeaseRead stores the result of a read, unless the port no longer waits for it.
func (st *State) EndLeaseRead(port rowgroup.Key, read *derived.LeaseRead, result storedlease.Record) {
	st.leases.EndRead(port, read, result)
}

// SetNorthdVersion records the version of ovn-northd, which is "" if it is not known.
func (st *State) SetNorthdVersion(version string) {
	st.networks.SetNorthdVersion(version)
}
