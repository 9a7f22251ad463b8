// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package input

import (
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/facts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/packed"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// PodStore holds the pods of all zones by namespace/name. Most pods of other zones are never read, so it keeps them
// packed, and parses one again when it is asked for. Readers see no difference.
type PodStore struct {
	derivations *derivation.Graph
	annotation  podnet.AnnotationKey
	// Parsed has the pods that aren't packed, and the readers of all pods.
	Parsed *derivation.Map[string, *Pod]
	packed map[string]*packed.Pod
	// unpacked has the packed pods that were read in this round, which recent lists, and those whose ports are derived.
	unpacked map[string]*Pod
	recent   []string
}

func newPodStore(d *derivation.Graph, annotation podnet.AnnotationKey) *PodStore {
	return &PodStore{
		derivations: d,
		annotation:  annotation,
		Parsed:      facts.NewMap[string, *Pod](d, (*Pod).same),
		packed:      map[string]*packed.Pod{},
		unpacked:    map[string]*Pod{},
	}
}

// Get returns a pod or nil, and records that the running derivation reads it.
func (s *PodStore) Get(name string) *Pod {
	if p := s.Parsed.Get(name); p != nil {
		return p
	}
	return s.unpack(name)
}

// Peek returns a pod or nil to a caller that doesn't depend on it.
func (s *PodStore) Peek(name string) *Pod {
	if p := s.Parsed.Peek(name); p != nil {
		return p
	}
	return s.unpack(name)
}

func (s *PodStore) unpack(name string) *Pod {
	from := s.packed[name]
	if from == nil {
		return nil
	}
	p := s.unpacked[name]
	if p == nil {
		p = ParsePod(from.Unpack(), s.annotation)
		p.Packed = from
		s.unpacked[name] = p
		s.recent = append(s.recent, name)
	}
	return p
}

// Release frees the memory that a packed pod takes because it was read.
func (s *PodStore) Release(name string) { delete(s.unpacked, name) }

// ReleaseRecent releases the pods that were unpacked since the last call, unless a port of theirs is derived.
func (s *PodStore) ReleaseRecent() {
	isDerived := func(e Entry) bool { return s.derivations.Has(e.Key) }
	for _, name := range s.recent {
		if p := s.unpacked[name]; p != nil && !slices.ContainsFunc(p.Entries, isDerived) {
			s.Release(name)
		}
	}
	s.recent = nil
}

// Set stores a pod, and reports whether it has changed. nil means that it is gone.
func (s *PodStore) Set(name string, p *Pod) (changed bool) {
	old := s.unpack(name)
	s.Release(name)
	delete(s.packed, name)
	if p != nil && p.Packed != nil {
		s.packed[p.Packed.Key()] = p.Packed
		if old != nil && old.same(p) {
			return false
		}
		s.Parsed.Set(name, nil, false)
	} else if !s.Parsed.Set(name, p, p != nil) && old == nil {
		return false
	}
	s.Parsed.Changed(name)
	return true
}

// packedOnNode returns the packed pods of a node. It looks at all packed pods.
func (s *PodStore) packedOnNode(node string) (pods []object.Ref) {
	for name, p := range s.packed {
		if p.Node() == node {
			pods = append(pods, object.Pod(name))
		}
	}
	return pods
}

// MayPack reports whether a pod can be kept packed. That is so if it can affect this zone in only two ways: by being found
// under its addresses or its VM, and through the address sets that derive.remotePorts watches.
// grants.AdoptionRecords.BeginWait looks for grants only among the parsed pods.
func (s *Objects) MayPack(p *Pod) bool {
	if s.UsedWithoutDatabase() || s.LocationOf(p) != InOtherZone {
		return false
	}
	if p.VM != "" && s.StoresLeasesOf(p) {
		return false // the derivations of its ports start those of its leases
	}
	if len(p.Entries) == 0 && p.VM == "" {
		return false // the informers of an embedding program hold all such pods, so packing them would only add a copy
	}
	return !slices.ContainsFunc(p.Entries, func(e Entry) bool {
		writtenByUs := e.Record != nil && e.Record.Zone == s.Zone || e.Report.Zone == s.Zone // and has to be removed
		return writtenByUs || len(e.GrantedAddrs()) > 0
	})
}

// StaysPacked reports whether this version of a pod is already stored, and its zone lets it stay packed.
func (s *Objects) StaysPacked(p *packed.Pod) bool {
	return s.Pods.packed[p.Key()] == p && s.isInOtherPublishingZone(s.Nodes.Peek(p.Node()))
}
