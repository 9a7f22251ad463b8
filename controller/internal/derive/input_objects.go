// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"maps"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/facts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/packed"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// sourceObjects holds the NADs, pods, nodes and namespaces that the controller has read from the API server or a
// directory. Policies and QoS are in policyObjects.
type sourceObjects struct {
	plugin     string               // this controller's CNI plugin type
	zone       string               // this controller's zone, or "" if there are no zones
	annotation podnet.AnnotationKey // the pod annotation that describes a pod's attachments

	nads       *factMap[string, *nad] // by namespace/name
	pods       *podStore
	nodes      *factMap[string, *node]
	namespaces *factMap[string, map[string]string] // labels, by name

	// publishingZones has the zones that publish the stored leases of their VMs.
	publishingZones *factMap[string, bool]

	podsByVM            index[string]
	podsByNode          index[string] // without the packed pods
	allNodes, liveNodes index[string] // node names, all under the key ""
}

func newSourceObjects(d *graph, o Options) *sourceObjects {
	return &sourceObjects{
		plugin:     o.PluginType,
		zone:       o.Zone,
		annotation: o.AnnotationKey,
		nads:       facts.NewMap[string, *nad](d, (*nad).same),
		pods:       newPodStore(d, o.AnnotationKey),
		nodes:      facts.NewMap[string, *node](d, (*node).same),
		namespaces: facts.NewMap[string, map[string]string](d, maps.Equal),
		podsByVM:   facts.NewCompactIndex[string](d),
		podsByNode: facts.NewIndex[string](d),
		allNodes:   facts.NewIndex[string](d),
		liveNodes:  facts.NewIndex[string](d),

		publishingZones: facts.NewMap[string, bool](d, equal),
	}
}

// setNAD stores a NetworkAttachmentDefinition. nil means that it is gone; the result is the zero value then.
func (s *sourceObjects) setNAD(o object.Ref, from *unstructured.Unstructured) NADInfo {
	if from == nil {
		s.nads.Set(o.NamespacedName(), nil, false)
		return NADInfo{}
	}
	return s.storeNAD(o, parseNAD(from, s.plugin))
}

func (s *sourceObjects) storeNAD(o object.Ref, n *nad) NADInfo {
	s.nads.Set(o.NamespacedName(), n, true)
	return NADInfo{Name: n.name, Created: n.created, Declaration: n.declared, Ours: n.ours, Valid: n.conf != nil}
}

// indexPod adds a pod to the indexes by node and by VM if n is 1, and removes it if n is -1.
func (s *sourceObjects) indexPod(name string, p *pod, n int) {
	if p.packed == nil {
		s.podsByNode.Add(p.node, name, n)
	}
	if len(p.entries) > 0 {
		name = p.entries[0].key.PodName() // the same text, in memory that the indexes of ports keep anyway
	}
	for _, vm := range p.vmNames() {
		s.podsByVM.Add(vm, name, n)
	}
}

// annotationEntryOf returns a port's pod and its annotation entry. ok is false unless the pod is active and the entry
// is valid.
func (s *sourceObjects) annotationEntryOf(k rowgroup.Key) (p *pod, e annotationEntry, ok bool) {
	p = s.pods.Get(k.PodName())
	if p == nil || !p.active {
		return nil, annotationEntry{}, false
	}
	e, ok = p.entry(k)
	return p, e, ok && e.err == nil
}

// packedPodOf returns a port's pod if it is packed, and otherwise nil. The running derivation doesn't depend on it.
func (s *sourceObjects) packedPodOf(k rowgroup.Key) *packed.Pod { return s.pods.packed[k.PodName()] }

// namespaceLabels returns the labels of a namespace. Kubernetes gives each namespace a label with its
// name. This label is returned even if the controller sees no such Namespace.
func (s *sourceObjects) namespaceLabels(namespace string) map[string]string {
	if labels := s.namespaces.Get(namespace); labels != nil {
		return labels
	}
	return map[string]string{corev1.LabelMetadataName: namespace}
}

// ownPortRecord returns the backup copy of a port's database row in an active pod's annotation if this controller wrote it
// for this pod, and otherwise nil.
func (s *sourceObjects) ownPortRecord(p *pod, e annotationEntry) *portRecord {
	if r := e.record; r != nil && r.Plugin == s.plugin && r.Zone == s.zone && r.PodUID == p.uid {
		return r
	}
	return nil
}

// recordedRow returns what the controller of any zone has recorded of a port's row, or the zero summary.
func (s *sourceObjects) recordedRow(p *pod, e annotationEntry) rowSummary {
	if r := e.record; r != nil && r.Plugin == s.plugin && r.PodUID == p.uid {
		return r.row()
	}
	return rowSummary{}
}

// portRecordOf returns the backup copy of a port's database row that this controller has written into the pod's
// annotation, or nil if there is none.
func (s *sourceObjects) portRecordOf(k rowgroup.Key) *portRecord {
	p, e, ok := s.annotationEntryOf(k)
	if !ok {
		return nil
	}
	return s.ownPortRecord(p, e)
}

// mayOverwriteAnnotation reports whether this controller may change data in a pod's annotation that was written by the
// controller of the given plugin type and zone.
func (s *sourceObjects) mayOverwriteAnnotation(p *pod, plugin, zone string) bool {
	place := s.locationOf(p)
	switch {
	case plugin != s.plugin:
		return false
	case zone == s.zone:
		return place != onUnknownNode
	}
	return place == inOurZone && !s.nodes.Get(p.node).inZone(zone)
}

// usedWithoutDatabase reports whether these objects belong to an Observer, which sees no database rows.
func (s *sourceObjects) usedWithoutDatabase() bool { return s.zone == noZone }
