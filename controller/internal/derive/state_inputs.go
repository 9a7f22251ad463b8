// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"maps"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/nodeaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/packed"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// PodUpdate holds what the caller of SetPod has to act on at once.
type PodUpdate struct {
	// Attached means that the pod is in our zone, and that its annotation lists attachments or can't be read.
	Attached bool
	// Problems lists the problems of the pod's annotation as a whole, rather than of one attachment.
	Problems []problem.Problem
	// Guests lists the changes to those of the pod's existing ports for which OVN may have learned MAC bindings.
	Guests []GuestUpdate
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
	if st.objects.pods.packed[from.Key()] == from && st.objects.isInOtherPublishingZone(st.objects.nodes.Peek(from.Node())) {
		return PodUpdate{} // as after most changes of a pod's status
	}
	return st.readPod(o, from.Unpack, func() *packed.Pod { return from })
}

// readPod stores the pod that the two functions return in its two forms. They are nil if the pod is gone.
func (st *State) readPod(o object.Ref, plain func() *corev1.Pod, pack func() *packed.Pod) (update PodUpdate) {
	if plain == nil {
		st.failures.read(o, func() { update = st.setPod(o, nil) }, func(error) { st.storePod(o.NamespacedName(), nil) })
		return update
	}
	st.failures.read(o, func() {
		p := parsePod(plain(), st.objects.annotation)
		if st.objects.mayPack(p) {
			p.packed = pack()
		}
		update = st.setPod(o, p)
	}, func(bug error) { st.storePod(o.NamespacedName(), standInPod(plain(), bug)) })
	return update
}

func (st *State) setPod(o object.Ref, p *pod) PodUpdate {
	name := o.NamespacedName()
	update := PodUpdate{Guests: st.learner.guestUpdates(st.objects.pods.Get(name), p)}
	st.storePod(name, p)
	if st.objects.locationOf(p) == inOurZone {
		update.Attached = p.err != nil || len(p.entries) > 0
		update.Problems = p.annotationProblems(o)
	}
	return update
}

// storePod stores a pod; nil means that it is gone.
func (st *State) storePod(name string, p *pod) {
	old := st.objects.pods.Get(name)
	if !st.objects.pods.set(name, p) {
		return
	}
	if p != nil {
		st.indexNewPod(name, p, old) // add before removing, so that an unchanged element doesn't appear to change
	}
	if old != nil {
		st.indexPod(name, old, -1)
	}
	st.previous.rememberRemovedAddresses(old, p)
	st.leases.forgetReads(old, p)
}

// indexNewPod adds a pod that has just replaced old to the indexes. If that panics, it puts old back and removes what it
// has added: the removal takes the same steps, and so panics at the same point.
func (st *State) indexNewPod(name string, p, old *pod) {
	indexed := false
	defer func() {
		if !indexed {
			st.objects.pods.set(name, old)
			st.indexPod(name, p, -1)
		}
	}()
	st.indexPod(name, p, +1)
	indexed = true
}

// indexPod adds a pod to the indexes if n is 1, and removes it if n is -1.
func (st *State) indexPod(name string, p *pod, n int) {
	st.objects.indexPod(name, p, n)
	if p.packed == nil {
		st.indexPorts(name, p, n)
	} else {
		st.indexPortsOfPackedPod(p, n)
	}
	for _, e := range p.entries {
		if !p.active || e.err != nil {
			continue
		}
		if r := st.objects.ownPortRecord(p, e); r != nil {
			st.rows.indexRecord(e.key, r, n)
		} else if p.wasAttached(e) {
			st.ports.attachedNADs.Add(e.key.NAD(), "", n)
		}
		if row := st.objects.recordedRow(p, e); row.present && e.hasGrants() {
			st.ports.grantingNetworks.Add(e.key.NAD(), row.network, n)
		}
		st.ports.indexEntry(e, n)
		st.grantStatus.usage.countEntry(e, n)
		st.adopted.needed = st.adopted.needed || len(e.adoptedGrants()) > 0
	}
}

// indexPorts adds a pod's ports to the indexes and starts their derivations if n is 1, and removes them if n is -1.
func (st *State) indexPorts(name string, p *pod, n int) {
	for _, e := range p.entries {
		st.ports.indexByPodAndNAD(name, e.key, n)
		if n > 0 {
			st.derivations.Begin(e.key)
		}
	}
}

// indexPortsOfPackedPod is like indexPorts, but leaves it to remotePorts which derivations start.
func (st *State) indexPortsOfPackedPod(p *pod, n int) {
	for _, e := range p.entries {
		st.ports.indexByNAD(e.key, n)
		if n > 0 {
			st.remote.add(e.key, p.packed)
		}
	}
}

// NADInfo says which OVN network a NAD names, and who serves it.
type NADInfo struct {
	Name    string // namespace/name
	Created time.Time
	Declaration
	// Ours means that the NAD is a DHCP network of our plugin type. Valid means that its configuration is also valid.
	Ours, Valid bool
}

// SetNamespace stores a namespace, and returns its problems. nil means that it is gone.
func (st *State) SetNamespace(name string, from *unstructured.Unstructured) (problems []problem.Problem) {
	var labels map[string]string
	if from != nil {
		labels = map[string]string{corev1.LabelMetadataName: name}
		maps.Copy(labels, from.GetLabels())
	}
	old := st.objects.namespaces.Peek(name)
	st.objects.namespaces.Set(name, labels, labels != nil) // first, so that policies have the labels even after a panic
	st.failures.read(object.Ref{Kind: object.KindNamespace, Name: name}, func() {
		st.ranges.namespaceChanged(name, old, labels)
		problems = st.logging.setFromNamespace(name, from)
	}, nil)
	return problems
}

// SetOtherNetworkOwner records which other program owns a network's rows. holder is a description for the problems of
// the network's NADs, and "" means that we may serve the network.
func (st *State) SetOtherNetworkOwner(network, holder string) {
	st.networks.otherOwners.Set(network, holder, holder != "")
}

// SetNAD stores a NetworkAttachmentDefinition. nil means that it is gone; the result is the zero value then.
func (st *State) SetNAD(o object.Ref, from *unstructured.Unstructured) (info NADInfo) {
	old := st.ranges.networkOfNAD(o.NamespacedName())
	st.failures.readWithStatus(o, func() { info = st.objects.setNAD(o, from) }, func(bug error) {
		if from == nil {
			info = st.objects.setNAD(o, nil)
			return
		}
		info = st.objects.storeNAD(o, standInNAD(from, st.objects.nads.Peek(o.NamespacedName()), bug))
	})
	if now := st.ranges.networkOfNAD(o.NamespacedName()); now != old {
		st.ranges.nadChanged(o.NamespacedName(), old, now)
		st.grantStatus.usage.nadMoved(o.NamespacedName(), old, now)
	}
	return info
}

// SetNode stores a node; nil means that it is deleted. If the node has changed, SetNode returns the pods on it, which
// the caller has to store again with SetPod.
func (st *State) SetNode(name string, from *corev1.Node) (pods []object.Ref) {
	return st.objects.setNode(name, from)
}

// SetNodeAddresses stores what is known about a node's own addresses. It returns an error if that has changed and is
// partly invalid. The valid parts count even then.
func (st *State) SetNodeAddresses(name string, evidence nodeaddr.Evidence) (err error) {
	st.failures.read(object.Ref{Kind: object.KindNode, Name: name}, func() { err = st.nodeAddrs.set(name, evidence) }, nil)
	return err
}

// SetChassis stores the sorted names of all chassis, by their host names.
func (st *State) SetChassis(byHost map[string][]string) {
	st.gateways.setChassis(byHost)
}

// SetPhysicalNetworks stores the physical networks that each chassis has a bridge mapping for.
func (st *State) SetPhysicalNetworks(byChassis map[string][]string) {
	st.gateways.setPhysicalNetworks(byChassis)
}

// SetPolicy stores a MultiNetworkPolicy or a NetworkQoS, and reports whether it has changed. nil means that it is gone.
func (st *State) SetPolicy(o object.Ref, from *unstructured.Unstructured) (changed bool) {
	st.failures.readWithStatus(o, func() { changed = st.policies.setPolicy(o, from) }, func(bug error) {
		if from == nil {
			changed = st.policies.setPolicy(o, nil) || changed
			return
		}
		standIn, last := standInPolicy(from, nil, bug), st.policies.all.Peek(o)
		if changed = !last.isStandIn() || !last.same(standIn); changed {
			st.storeStandIn(o, standIn)
		}
	})
	if !st.policies.all.Peek(o).isStandIn() {
		st.failures.qos.Set(o, false, false)
	}
	return changed
}

// ForgetPreviousAddress forgets a client's previous address, so that its port no longer waits for the address to be
// written. A stored lease is kept.
func (st *State) ForgetPreviousAddress(k rowgroup.Key, c DHCPClient) {
	st.previous.markWritten(k, c)
}

// SetWhyLayer2Unsupported records why this installation can't have layer2 networks. "" means that it can.
func (st *State) SetWhyLayer2Unsupported(why string) {
	st.networks.unsupported.Set(podnet.TopologyLayer2, why, why != "")
}

// SetRows records which rows the database has for the port, network or policy with key k.
func (st *State) SetRows(k rowgroup.Key, owned nbdb.Rows) {
	st.readRows(k, func() {
		st.storeRows(k, summarizeRows(k, owned))
		st.storeNetworkRows(k, owned)
	})
}

// RecordWrite records which rows were written for the port, network or policy with key k. A write doesn't change
// whether OVN has bound a port.
func (st *State) RecordWrite(k rowgroup.Key, rows nbdb.Rows) {
	st.readRows(k, func() {
		now := summarizeRows(k, rows)
		now.bound = now.present && st.rows.Peek(k).bound
		st.storeRows(k, now)
		st.storeNetworkRows(k, rows)
	})
}

func (st *State) readRows(k rowgroup.Key, store func()) {
	_ = st.failures.contain(task{workRead, k.String()}, func() []object.Ref { return st.blamedFor(k) }, store) // TakeFailures reports it
}

// storeNetworkRows records the topology and the gateway chassis if the rows are those of a network.
func (st *State) storeNetworkRows(k rowgroup.Key, rows nbdb.Rows) {
	if k.Kind == rowgroup.KindNetwork {
		st.rows.storeTopology(k.Network(), rows.Switches)
		st.gateways.rememberWrittenChassis(k.Network(), rows.GatewayChassis)
	}
}

func (st *State) storeRows(k rowgroup.Key, now rowSummary) {
	old := st.rows.Peek(k)
	if old == now {
		return
	}
	if k.IsPort() && !old.present {
		st.previous.rememberAddressOfRow(k, now)
	}
	if now.present {
		st.derivations.Begin(k)
	}
	st.rows.Set(k, now.stored(), now.present)
	if now.present {
		st.indexRows(k, now, +1) // add before removing, so that an unchanged element doesn't appear to change
	} else {
		st.learner.forgetPort(k) // a later port with this name is a different port
	}
	if old.present {
		st.indexRows(k, old, -1)
	}
}

// indexRows adds the existing rows with key k to the indexes if n is 1, and removes them if n is -1.
func (st *State) indexRows(k rowgroup.Key, h rowSummary, n int) {
	st.rows.indexRows(k, h, n)
	if k.IsPort() {
		st.ports.indexRow(k, h, n)
	}
}
