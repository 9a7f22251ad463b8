// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// recheckAfter is when the controller looks again at a network that it wants and somebody else
// holds. Nothing reports changes of OVN-Kubernetes' rows.
const recheckAfter = 10 * time.Second

// ownership remembers who holds which network (holder.go). The rows of the networks of others are
// hidden from the inputs, so that nothing is derived from them and nothing removes them.
type ownership struct {
	nads      map[string]map[string]*nad // those of all plugins, by network and name
	verdicts  map[string]verdict         // by network
	stale     sets.Set[string]           // networks to decide about in the next round
	contested sets.Set[string]           // networks to decide about at recheckAt
	recheckAt time.Time
}

type verdict struct {
	holder  string
	yielded bool
}

func newOwnership() *ownership {
	return &ownership{
		nads:      map[string]map[string]*nad{},
		verdicts:  map[string]verdict{},
		stale:     sets.New[string](),
		contested: sets.New[string](),
	}
}

// replaceNAD records the change of a NAD. Either may be nil.
func (o *ownership) replaceNAD(old, now *nad) {
	if old != nil && old.declared.network != "" {
		drop(o.nads, old.declared.network, old.name)
		o.stale.Insert(old.declared.network)
	}
	if now != nil && now.declared.network != "" {
		put(o.nads, now.declared.network, now.name, now)
		o.stale.Insert(now.declared.network)
	}
}

// invalidate has the next round decide about all networks.
func (o *ownership) invalidate() {
	for network := range o.nads {
		o.stale.Insert(network)
	}
	for network := range o.verdicts {
		o.stale.Insert(network)
	}
}

// takeStale returns the networks to decide about in a round in which these groups have changed.
func (o *ownership) takeStale(now time.Time, keys map[key]bool) sets.Set[string] {
	stale := o.stale
	o.stale = sets.New[string]()
	for k := range keys {
		if k.group == groupNetwork {
			stale.Insert(k.network)
		}
	}
	if !now.Before(o.recheckAt) {
		maps.Copy(stale, o.contested)
		o.recheckAt = now.Add(recheckAfter)
	}
	return stale
}

// observe tells the inputs which rows of ours some groups have. If a network changes hands, it adds
// all groups to keys.
func (l *loop) observe(ctx context.Context, db Database, keys map[key]bool) error {
	ports := sync.OnceValue(func() map[string]portSummary { return l.summarizePorts(db) })
	all := false
	for network := range l.ownership.takeStale(time.Now(), keys) {
		state := l.networkState(db, network, ports)
		changedHands := l.decideHolder(state)
		claimed, err := l.takeOver(ctx, db, state)
		if err != nil {
			return err
		}
		all = all || changedHands || claimed
	}
	if all {
		for _, k := range keysIn(db) {
			keys[k] = true
		}
	}
	for k := range keys {
		rows := db.Rows(k.String(), nbdb.Rows{})
		network := networkOfRows(k, rows)
		if _, known := l.ownership.verdicts[network]; !known && !rows.Empty() {
			l.decideHolder(l.networkState(db, network, ports))
		}
		if l.ownership.verdicts[network].holder != "" {
			rows = nbdb.Rows{}
		}
		l.inputs.observe(k, rows)
	}
	return nil
}

// decideHolder records who holds a network, and reports whether we have got or lost it.
func (l *loop) decideHolder(s networkState) (changedHands bool) {
	o := l.ownership
	old, known := o.verdicts[s.name]
	// Controllers that don't see each other's NADs must not take a network back and forth.
	hadSwitch := l.inputs.rows.peek(networkKey(s.name)).plugin == s.plugin
	s.yielded = s.wanted && (old.yielded || hadSwitch)
	now := verdict{holder: s.holder()}
	now.yielded = s.yielded && now.holder != ""
	if now.holder != old.holder {
		l.inputs.networks.foreign.set(s.name, now.holder, now.holder != "")
	}
	o.contested.Delete(s.name)
	if s.wanted && now.holder != "" {
		o.contested.Insert(s.name)
	}
	if now.holder == "" && !s.wanted && s.ownedSwitch == nil {
		delete(o.verdicts, s.name)
		return false
	}
	o.verdicts[s.name] = now
	return known && (old.holder == "") != (now.holder == "")
}

func (l *loop) networkState(db Database, network string, ports func() map[string]portSummary) networkState {
	s := networkState{name: network, plugin: l.inputs.plugin}
	s.ports = func() portSummary { return ports()[network] }
	nads := l.ownership.nads[network]
	for _, name := range slices.Sorted(maps.Keys(nads)) {
		n := nads[name]
		if n.conf != nil && (!s.wanted || n.created.Before(s.wantedSince)) {
			s.wanted = true
			s.wantedSince = n.created
		}
		if !n.ours {
			s.others = append(s.others, n)
		}
	}
	for _, row := range db.Rows(networkKey(network).String(), nbdb.Rows{}).Switches {
		s.ownedSwitch = &row
	}
	if s.wanted || s.ownedSwitch != nil {
		s.unowned = unownedRows(db, network)
	}
	return s
}

// summarizePorts reads the ports of all controllers, and returns what they say by network.
func (l *loop) summarizePorts(db Database) map[string]portSummary {
	out := map[string]portSummary{}
	for _, k := range keysIn(db) {
		if !k.isPort() {
			continue
		}
		n := l.inputs.objects.nads.peek(k.nad())
		for _, p := range db.Rows(k.String(), nbdb.Rows{}).Ports {
			network := networkIn(p.ExternalIDs)
			out[network] = portSummary{
				plugin:    max(out[network].plugin, p.ExternalIDs[idPlugin]),
				otherNADs: out[network].otherNADs || n == nil || !n.ours,
			}
		}
	}
	return out
}

// keysIn returns the groups that have rows, those of other controllers included.
func keysIn(db Database) []key {
	var keys []key
	for _, owner := range db.Keys() {
		if k, ok := parseKey(owner); ok {
			keys = append(keys, k)
		}
	}
	return keys
}
