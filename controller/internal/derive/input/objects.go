// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package input

import (
	"maps"
	"net/netip"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/facts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/packed"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Objects holds the NADs, pods, nodes and namespaces that the controller has read from the API server or a
// directory. Policies and QoS are in policyrows.Policies.
type Objects struct {
	Plugin     string               // this controller's CNI plugin type
	Zone       string               // this controller's zone, or "" if there are no zones
	Annotation podnet.AnnotationKey // the pod annotation that describes a pod's attachments
	// LeftToOtherPlugin has the networks whose NADs of the type ovn-dhcp are left to a controller of that very type.
	LeftToOtherPlugin map[string]bool

	NADs       *derivation.Map[string, *NAD] // by namespace/name
	Pods       *PodStore
	Nodes      *derivation.Map[string, *Node]
	Namespaces *derivation.Map[string, map[string]string] // labels, by name

	// publishingZones has the zones that publish the stored leases of their VMs.
	publishingZones *derivation.Map[string, bool]

	podsByVM                                   derivation.Index[string]
	podsByNode                                 derivation.Index[string] // without the packed pods
	allNodes, liveNodes, zoneNodes, otherNodes derivation.Index[string] // node names, all under the key ""
}

func newObjects(d *derivation.Graph, o Options) *Objects {
	return &Objects{
		Plugin:            o.PluginType,
		Zone:              o.Zone,
		Annotation:        o.AnnotationKey,
		LeftToOtherPlugin: map[string]bool{},
		NADs:              facts.NewMap[string, *NAD](d, (*NAD).same),
		Pods:              newPodStore(d, o.AnnotationKey),
		Nodes:             facts.NewMap[string, *Node](d, (*Node).same),
		Namespaces:        facts.NewMap[string, map[string]string](d, maps.Equal),
		podsByVM:          facts.NewCompactIndex[string](d),
		podsByNode:        facts.NewIndex[string](d),
		allNodes:          facts.NewIndex[string](d),
		zoneNodes:         facts.NewIndex[string](d),
		otherNodes:        facts.NewIndex[string](d),
		liveNodes:         facts.NewIndex[string](d),

		publishingZones: facts.NewMap[string, bool](d, derivation.Equal),
	}
}

// setNAD stores a NetworkAttachmentDefinition. nil means that it is gone; the result is the zero value then.
func (s *Objects) setNAD(o object.Ref, from *unstructured.Unstructured, now time.Time) NADInfo {
	if from == nil {
		s.NADs.Set(o.NamespacedName(), nil, false)
		return NADInfo{}
	}
	n := parseNAD(from, s.Plugin, s.LeftToOtherPlugin)
	n.FirstRead = now
	return s.storeNAD(o, n)
}

func (s *Objects) storeNAD(o object.Ref, n *NAD) NADInfo {
	s.NADs.Set(o.NamespacedName(), n, true)
	return NADInfo{Name: n.Name, Created: n.created, Generation: n.Source.GetGeneration(), Declaration: n.Declared, Ours: n.Ours, Valid: n.Conf != nil, Generated: n.isGenerated()}
}

// IndexPod adds a pod to the indexes by node and by VM if n is 1, and removes it if n is -1.
func (s *Objects) IndexPod(name string, p *Pod, n int) {
	if p.Packed == nil {
		s.podsByNode.Add(p.Node, name, n)
	}
	if len(p.Entries) > 0 {
		name = p.Entries[0].Key.PodName() // the same text, in memory that the indexes of ports keep anyway
	}
	for _, vm := range p.vmNames() {
		s.podsByVM.Add(vm, name, n)
	}
}

// EntryOf returns a port's pod and its annotation entry. ok is false unless the pod is active and the entry
// is valid.
func (s *Objects) EntryOf(k rowgroup.Key) (p *Pod, e Entry, ok bool) {
	p = s.Pods.Get(k.PodName())
	if p == nil || !p.Active {
		return nil, Entry{}, false
	}
	e, ok = p.Entry(k)
	return p, e, ok && e.Err == nil
}

// PackedPodOf returns a port's pod if it is packed, and otherwise nil. The running derivation doesn't depend on it.
func (s *Objects) PackedPodOf(k rowgroup.Key) *packed.Pod { return s.Pods.packed[k.PodName()] }

// NamespaceLabels returns the labels of a namespace. Kubernetes gives each namespace a label with its
// name. This label is returned even if the controller sees no such Namespace.
func (s *Objects) NamespaceLabels(namespace string) map[string]string {
	if labels := s.Namespaces.Get(namespace); labels != nil {
		return labels
	}
	return map[string]string{corev1.LabelMetadataName: namespace}
}

// OwnPortRecord returns the backup copy of a port's database row in an active pod's annotation if this controller wrote it
// for this pod, and otherwise nil.
func (s *Objects) OwnPortRecord(p *Pod, e Entry) *nbrows.PortRecord {
	if r := e.Record; r != nil && r.Plugin == s.Plugin && r.Zone == s.Zone && r.PodUID == p.UID {
		return r
	}
	return nil
}

// RecordedRow returns what the controller of any zone has recorded of a port's row, or the zero summary.
func (s *Objects) RecordedRow(p *Pod, e Entry) nbrows.Summary {
	if r := e.Record; r != nil && r.Plugin == s.Plugin && r.PodUID == p.UID {
		return r.Row()
	}
	return nbrows.Summary{}
}

// ListedLeases returns the leased addresses that the controller of any zone has listed for a port's row, each with its MAC address.
func (s *Objects) ListedLeases(e Entry) map[netip.Addr]string {
	if e.Leases == nil || e.Leases.Plugin != s.Plugin {
		return nil
	}
	return e.Leases.MACs
}

// PortRecordOf returns the backup copy of a port's database row that this controller has written into the pod's
// annotation, or nil if there is none.
func (s *Objects) PortRecordOf(k rowgroup.Key) *nbrows.PortRecord {
	p, e, ok := s.EntryOf(k)
	if !ok {
		return nil
	}
	return s.OwnPortRecord(p, e)
}

// MayOverwriteAnnotation reports whether this controller may change data in a pod's annotation that was written by the
// controller of the given plugin type and zone.
func (s *Objects) MayOverwriteAnnotation(p *Pod, plugin, zone string) bool {
	place := s.LocationOf(p)
	switch {
	case plugin != s.Plugin:
		return false
	case zone == s.Zone:
		return place != OnUnknownNode
	}
	return place == InOurZone && !s.Nodes.Get(p.Node).InZone(zone)
}

// UsedWithoutDatabase reports whether these objects belong to an Observer, which sees no database rows.
func (s *Objects) UsedWithoutDatabase() bool { return s.Zone == NoZone }

// NoZone is the zone of an Observer. No node is in it, so any port may exist in the database of another zone.
const NoZone = "\x00"

// NADInfo says which OVN network a NAD names, and who serves it.
type NADInfo struct {
	Name    string // namespace/name
	Created time.Time
	// Generation shows that a NAD has been edited, even if the edit was undone before the controller read it.
	Generation int64
	Declaration
	// Ours means that the NAD is a DHCP network of our plugin type. Valid means that its configuration is also valid.
	Ours, Valid bool
	// Generated means that the NAD is made of a user-defined network.
	Generated bool
}

// An object that causes a panic is replaced by a stand-in, which is what the State would hold if the object were invalid.
// So the rules for bad input apply, which keep existing rows, also after a restart. A stand-in is built from as little of
// the object as possible, so that it doesn't run into the same bug.

// StandInPod returns a pod whose annotation can't be read. It keeps its labels, so policies go on selecting it.
func StandInPod(from *corev1.Pod, bug error) *Pod {
	p := podWithoutAttachments(from)
	p.Annotation = bug.Error() // so that it differs from any version that can be read
	return p
}

// StandInNAD returns an invalid NAD of ours. last is the version that was stored before, or nil.
func StandInNAD(from *unstructured.Unstructured, last *NAD, bug error) *NAD {
	n := &NAD{Source: from, Name: from.GetNamespace() + "/" + from.GetName(), created: from.GetCreationTimestamp().Time, Ours: true, Err: bug}
	n.config = bug.Error() // so that it differs from any version that can be read
	if last != nil {
		n.Declared = last.Declared
	}
	return n
}
