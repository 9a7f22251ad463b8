// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/facts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/packed"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// podStore holds the pods of all zones by namespace/name. Most pods of other zones are never read, so it keeps them
// packed, and parses one again when it is asked for. Readers see no difference.
type podStore struct {
	derivations *graph
	annotation  podnet.AnnotationKey
	// parsed has the pods that aren't packed, and the readers of all pods.
	parsed *factMap[string, *pod]
	packed map[string]*packed.Pod
	// unpacked has the packed pods that were read in this round, which recent lists, and those whose ports are derived.
	unpacked map[string]*pod
	recent   []string
}

func newPodStore(d *graph, annotation podnet.AnnotationKey) *podStore {
	return &podStore{
		derivations: d,
		annotation:  annotation,
		parsed:      facts.NewMap[string, *pod](d, (*pod).same),
		packed:      map[string]*packed.Pod{},
		unpacked:    map[string]*pod{},
	}
}

// Get returns a pod or nil, and records that the running derivation reads it.
func (s *podStore) Get(name string) *pod {
	if p := s.parsed.Get(name); p != nil {
		return p
	}
	return s.unpack(name)
}

// Peek returns a pod or nil to a caller that doesn't depend on it.
func (s *podStore) Peek(name string) *pod {
	if p := s.parsed.Peek(name); p != nil {
		return p
	}
	return s.unpack(name)
}

func (s *podStore) unpack(name string) *pod {
	from := s.packed[name]
	if from == nil {
		return nil
	}
	p := s.unpacked[name]
	if p == nil {
		p = parsePod(from.Unpack(), s.annotation)
		p.packed = from
		s.unpacked[name] = p
		s.recent = append(s.recent, name)
	}
	return p
}

// release frees the memory that a packed pod takes because it was read.
func (s *podStore) release(name string) { delete(s.unpacked, name) }

// releaseRecent releases the pods that were unpacked since the last call, unless a port of theirs is derived.
func (s *podStore) releaseRecent() {
	isDerived := func(e annotationEntry) bool { return s.derivations.Has(e.key) }
	for _, name := range s.recent {
		if p := s.unpacked[name]; p != nil && !slices.ContainsFunc(p.entries, isDerived) {
			s.release(name)
		}
	}
	s.recent = nil
}

// set stores a pod, and reports whether it has changed. nil means that it is gone.
func (s *podStore) set(name string, p *pod) (changed bool) {
	old := s.unpack(name)
	s.release(name)
	delete(s.packed, name)
	if p != nil && p.packed != nil {
		s.packed[p.packed.Key()] = p.packed
		if old != nil && old.same(p) {
			return false
		}
		s.parsed.Set(name, nil, false)
	} else if !s.parsed.Set(name, p, p != nil) && old == nil {
		return false
	}
	s.parsed.Changed(name)
	return true
}

// packedOnNode returns the packed pods of a node. It looks at all packed pods.
func (s *podStore) packedOnNode(node string) (pods []object.Ref) {
	for name, p := range s.packed {
		if p.Node() == node {
			pods = append(pods, object.Pod(name))
		}
	}
	return pods
}

// mayPack reports whether a pod can be kept packed. That is so if it can affect this zone in only two ways: by being found
// under its addresses or its VM, and through the address sets that remotePorts watches. adoptionRecords.beginWait looks
// for grants only among the parsed pods.
func (s *sourceObjects) mayPack(p *pod) bool {
	if s.usedWithoutDatabase() || s.locationOf(p) != inOtherZone {
		return false
	}
	if p.vm != "" && s.storesLeasesOf(p) {
		return false // the derivations of its ports start those of its leases
	}
	if len(p.entries) == 0 && p.vm == "" {
		return false // the informers of an embedding program hold all such pods, so packing them would only add a copy
	}
	return !slices.ContainsFunc(p.entries, func(e annotationEntry) bool {
		writtenByUs := e.record != nil && e.record.Zone == s.zone || e.report.Zone == s.zone // and has to be removed
		return writtenByUs || len(e.grantedAddrs()) > 0
	})
}
