// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package grants

import (
	"net/netip"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/facts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/staticrange"
)

// rangeLists holds what the items of each network add up to. A derivation says whether it asks about a namespace or about
// an address, so that a changed item makes only those ports due that it concerns. Nobody may change a list, or
// keep it beyond the next merge.
type rangeLists struct {
	items    map[string][]*staticrange.Item
	whole    *derivation.Map[string, staticrange.List]
	outlines *derivation.Map[string, staticrange.Outline]
	void     *derivation.Map[string, []staticrange.Item]
	// spare holds the ranges of each network's previous list, whose memory the next one reuses.
	spare map[string]staticrange.Ranges

	namespaces *derivation.Signals[namespaceInList]
	blocks     *derivation.Signals[blockInList]
}

type namespaceInList struct{ network, namespace string }

// blockInList stands for neighboring addresses, whose readers share a fact to save memory.
type blockInList struct {
	network string
	block   netip.Prefix
}

// blockHostBits gives a block 16 addresses.
const blockHostBits = 4

// ListChange describes how a network's list has changed.
type ListChange struct {
	// ranges holds the old and new ranges of the changed items.
	ranges staticrange.Ranges
	// isGeneral means that the change may also concern addresses outside of these ranges.
	isGeneral bool
}

func newRangeLists(derivations *derivation.Graph) *rangeLists {
	return &rangeLists{
		items:      map[string][]*staticrange.Item{},
		spare:      map[string]staticrange.Ranges{},
		whole:      facts.NewMap[string, staticrange.List](derivations, nil),
		outlines:   facts.NewMap[string, staticrange.Outline](derivations, derivation.DeepEqual),
		void:       facts.NewMap[string, []staticrange.Item](derivations, derivation.DeepEqual),
		namespaces: facts.NewSignals[namespaceInList](derivations),
		blocks:     facts.NewSignals[blockInList](derivations),
	}
}

// forNamespace returns a network's list to a derivation that asks only what a namespace may have.
func (l *rangeLists) forNamespace(network, namespace string) staticrange.List {
	l.outlines.DependOn(network)
	l.namespaces.DependOn(namespaceInList{network, namespace})
	return l.whole.Peek(network)
}

// forAddress returns a network's ranges to a derivation that looks only at those that contain an address.
func (l *rangeLists) forAddress(network string, a netip.Addr) staticrange.Ranges {
	if len(l.outlines.Get(network).Links) == 0 {
		return nil
	}
	block := netip.PrefixFrom(a, a.BitLen()-blockHostBits).Masked()
	l.blocks.DependOn(blockInList{network, block})
	return l.whole.Peek(network).Ranges
}

// set stores the items of a network. An item that has not changed must have the same pointer as in the last call.
func (l *rangeLists) set(network string, items []*staticrange.Item) (change ListChange) {
	changed := changedItems(l.items[network], items)
	if len(changed) == 0 {
		return change
	}
	old := l.whole.Peek(network)
	now := staticrange.MergeInto(l.spare[network], items)
	for it := range changed {
		change.ranges = append(change.ranges, it.Ranges...)
		for _, namespace := range it.Namespaces {
			l.namespaces.Changed(namespaceInList{network, namespace})
		}
	}
	if !slices.EqualFunc(old.Closed(), now.Closed(), derivation.DeepEqual) {
		change.ranges = slices.Concat(change.ranges, old.Closed(), now.Closed())
	}
	l.blocks.ChangedWhere(func(b blockInList) bool { return b.network == network && change.ranges.Overlaps(b.block) })
	hasNewOutline := l.outlines.Set(network, now.Outline(), len(items) > 0)
	hasNewVoidItems := l.void.Set(network, now.Void, len(now.Void) > 0)
	change.isGeneral = hasNewOutline || hasNewVoidItems
	l.whole.Set(network, now, len(items) > 0)
	l.spare[network] = old.Ranges
	l.items[network] = items
	if len(items) == 0 {
		delete(l.items, network)
		delete(l.spare, network)
	}
	return change
}

// addFailure adds a void item to a network's list until the next call of set. It merges nothing, since that may panic.
func (l *rangeLists) addFailure(network string, void staticrange.Item) {
	outline := l.outlines.Peek(network)
	outline.NeedsRecords = true
	l.outlines.Set(network, outline, true)
	if l.void.Set(network, []staticrange.Item{void}, true) {
		l.items[network] = append(l.items[network], &void)
	}
}

// changedItems returns the items that are in only one of two lists.
func changedItems(old, now []*staticrange.Item) sets.Set[*staticrange.Item] {
	for len(old) > 0 && len(now) > 0 && old[0] == now[0] {
		old = old[1:]
		now = now[1:]
	}
	for len(old) > 0 && len(now) > 0 && old[len(old)-1] == now[len(now)-1] {
		old = old[:len(old)-1]
		now = now[:len(now)-1]
	}
	return sets.New(old...).SymmetricDifference(sets.New(now...))
}
