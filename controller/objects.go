// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"cmp"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/nodeaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/packed"
)

// rereadAll reads objects from the source again. Nodes come first: what a pod gets depends on its node.
func (l *loop) rereadAll(objects map[object.Ref]bool) {
	for o := range objects {
		if o.Kind == object.KindNode {
			l.state.Contain("look", o, func() { l.rereadNode(o.Name) })
		}
	}
	for o := range objects {
		l.reread(o)
	}
}

// rereadNode reads a node again and, if it has changed, the pods on it.
func (l *loop) rereadNode(name string) {
	node := l.source.Node(name)
	l.zone.setNode(name, node)
	l.storeNodeAddresses(name, node)
	for _, pod := range l.state.SetNode(name, node) {
		l.reread(pod)
	}
}

// reread reads an object from the source again.
func (l *loop) reread(o object.Ref) {
	if o.Kind != object.KindNode {
		l.state.Contain("look", o, func() { l.store(o) })
	}
}

func (l *loop) rereadNAD(name string) {
	l.reread(object.NAD(name))
	l.updateRanges()
}

// store passes an object of any kind but Node from the source to the state.
func (l *loop) store(o object.Ref) {
	if o.Name == "" && l.granting.rights != nil {
		l.state.SetRangesForbidden(o.Kind, l.granting.rights.IsForbidden(o.Kind))
		return
	}
	switch o.Kind {
	case object.KindPod:
		update := l.storePod(o)
		l.forget(update.Guests)
		l.problems.Set(o.String(), update.Problems)
		if update.Attached {
			l.problems.Track(o)
		}
	case object.KindNAD:
		nad := l.state.SetNAD(o, l.source.Object(o.Kind, o.Namespace, o.Name))
		l.ownership.SetNAD(o.NamespacedName(), nad)
		l.foreign.SetNAD(o.NamespacedName(), nad)
		if nad.Ours {
			l.problems.Track(o)
		}
	case object.KindNamespace:
		l.problems.Set(o.String(), l.state.SetNamespace(o.Name, l.source.Object(o.Kind, o.Namespace, o.Name)))
		l.problems.Track(o)
	case object.KindClusterNetwork:
		l.problems.Set(o.String(), l.state.SetClusterNetwork(o.Name, l.source.Object(o.Kind, o.Namespace, o.Name)))
		l.problems.Track(o)
	case object.KindGrant:
		l.state.SetGrant(o.Name, l.source.Object(o.Kind, o.Namespace, o.Name))
		l.problems.Track(o)
	case object.KindPolicy, object.KindQoS:
		l.storePolicyObject(o)
	}
}

// packedPodSource is the Source of the Kubernetes API. A zone's controller shares its packed pods, so that each pod of
// the cluster is in memory only once.
type packedPodSource interface {
	PackedPod(namespace, name string) *packed.Pod
}

// packedPodsOf returns a function that returns a source's pod if the source has it in packed form, and otherwise nil.
// A wrapper may hide or alter a pod, so the packed form counts only if it is what the wrapper returns.
func packedPodsOf(cfg Config) func(namespace, name string) *packed.Pod {
	if source, ok := cfg.Source.(packedPodSource); ok {
		return source.PackedPod
	}
	unwrapped, ok := cfg.Unwrapped.(packedPodSource)
	if !ok {
		return func(_, _ string) *packed.Pod { return nil }
	}
	return func(namespace, name string) *packed.Pod {
		stored := unwrapped.PackedPod(namespace, name)
		if stored == nil {
			return nil
		}
		if pod := cfg.Source.Pod(namespace, name); pod == nil || !stored.Equal(packed.NewPod(pod)) {
			return nil
		}
		return stored
	}
}

// storePod reads a pod from the source, and stores it in the state.
func (l *loop) storePod(o object.Ref) derive.PodUpdate {
	if pod := l.packedPod(o.Namespace, o.Name); pod != nil {
		return l.state.SetPackedPod(o, pod)
	}
	return l.state.SetPod(o, l.source.Pod(o.Namespace, o.Name))
}

// nodeAddressSource is a directory of objects. It needn't have Nodes, so it keeps what the node daemons publish apart
// from them, and reports a change of that as one of the Node.
type nodeAddressSource interface {
	NodeAddresses(node string) string
}

// publishedAddressesIn returns a function that returns what a source has of a node's addresses apart from the Node.
// These count whether or not there is a Node, so also for one that a wrapper hides.
func publishedAddressesIn(cfg Config) func(node string) string {
	if source := sourceFeature[nodeAddressSource](cfg); source != nil {
		return source.NodeAddresses
	}
	return func(string) string { return "" }
}

// storeNodeAddresses stores the addresses of a node, whose object may be nil.
func (l *loop) storeNodeAddresses(name string, node *corev1.Node) {
	evidence := nodeaddr.EvidenceIn(node)
	evidence.Published = cmp.Or(l.published(name), evidence.Published)
	if err := l.state.SetNodeAddresses(name, evidence); err != nil {
		l.log.Warn("can't read all addresses of a node, so pods may be able to take some", "node", name, "err", err)
	}
}

// revisionRecorder is the Source of the Kubernetes API. An object in its cache can change while the controller writes the
// rows, so it has to know which revision of a policy or QoS a report is about.
type revisionRecorder interface {
	SetCompiled(kind, namespace, name string, from *unstructured.Unstructured)
}

// idleRecorder is a Source that can omit the condition of a policy or QoS that selects no pod in the zone. If SetIdle returns
// true, the controller reports on the object again.
type idleRecorder interface {
	SetIdle(kind, namespace, name string, isIdle bool) (changed bool)
}

// storePolicyObject reads a policy or QoS from the source, and stores it in the state.
func (l *loop) storePolicyObject(o object.Ref) {
	from := l.source.Object(o.Kind, o.Namespace, o.Name)
	if l.revisions != nil {
		l.revisions.SetCompiled(o.Kind, o.Namespace, o.Name, from)
	}
	if l.state.SetPolicy(o, from) {
		l.changed[o] = true
	}
}
