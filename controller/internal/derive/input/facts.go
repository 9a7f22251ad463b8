// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package input

import (
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Options holds the fields of derive.Options that apply to the inputs.
type Options struct {
	PluginType, Zone string
	AnnotationKey    podnet.AnnotationKey
	Panics           *panics.Catcher
}

// Facts holds what the rules of all higher packages start from. A constructor keeps only the fields that its part reads.
type Facts struct {
	Derivations *derivation.Graph
	Failures    *derivation.Failures
	Objects     *Objects
	Rows        *nbrows.Existing
	Ports       *PortIndexes
	NodeAddrs   *NodeAddresses
	Members     *nbrows.Memberships
}

// New returns facts without objects and rows.
func New(d *derivation.Graph, o Options) Facts {
	ports := newPortIndexes(d, o.Zone)
	return Facts{
		Derivations: d,
		Failures:    derivation.NewFailures(o.Panics),
		Objects:     newObjects(d, o),
		Rows:        nbrows.NewExisting(d),
		Ports:       ports,
		NodeAddrs:   newNodeAddresses(d, ports),
		Members:     nbrows.NewMemberships(d),
	}
}

// IndexEntry adds a valid entry of an active pod to the indexes if n is 1, and removes it if n is -1.
func (in Facts) IndexEntry(p *Pod, e Entry, n int) {
	switch own := in.Objects.OwnPortRecord(p, e); {
	case own != nil:
		in.Rows.IndexRecord(e.Key, own, n)
	case in.Objects.HasZones() && in.Objects.RecordedRow(p, e).Present:
		in.Rows.IndexRecordedNetwork(e.Key.NAD(), e.Record, n)
	case p.WasAttached(e):
		in.Ports.AttachedNADs.Add(e.Key.NAD(), "", n)
	}
	if p.WasAttached(e) {
		in.Ports.LeasesByNAD.Add(e.Key.NAD(), e.leaseOn(p.Node), n)
	}
	if row := in.Objects.RecordedRow(p, e); row.Present && e.HasGrants() {
		in.Ports.GrantingNetworks.Add(e.Key.NAD(), row.Network, n)
	}
	if in.Objects.HasZones() && p.Node != "" {
		in.Ports.NodesByNAD.Add(e.Key.NAD(), p.Node, n)
	}
	for a := range in.Objects.ListedLeases(e) {
		in.Ports.ByIP.Add(a.String(), e.Key, n)
	}
	in.Ports.indexEntry(e, n)
}

// IndexRows adds the existing rows with key k to the indexes if n is 1, and removes them if n is -1.
func (in Facts) IndexRows(k rowgroup.Key, h nbrows.Summary, n int) {
	in.Rows.IndexRows(k, h, n)
	if k.IsPort() {
		in.Ports.indexRow(k, h, n)
	}
}

// SetNAD stores a NetworkAttachmentDefinition, or its stand-in after a panic. nil means that it is gone.
func (in Facts) SetNAD(o object.Ref, from *unstructured.Unstructured) (info NADInfo) {
	in.Failures.ReadWithStatus(o, func() { info = in.Objects.setNAD(o, from, in.Derivations.Now()) }, func(bug error) {
		if from == nil {
			info = in.Objects.setNAD(o, nil, in.Derivations.Now())
			return
		}
		info = in.Objects.storeNAD(o, StandInNAD(from, in.Objects.NADs.Peek(o.NamespacedName()), bug))
	})
	return info
}
