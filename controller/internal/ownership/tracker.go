// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ownership

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/collections"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// recheckAfter is when the controller looks again at a network that it wants and somebody else
// holds. Nothing reports changes of OVN-Kubernetes' rows.
const recheckAfter = 10 * time.Second

// longestLag is how much later than this controller another one may see a change of a NAD. Until then it may take a network
// because of the NAD's previous type, so this controller takes that network back.
const longestLag = time.Minute

// Database is the part of controller.Database that a Tracker needs.
type Database interface {
	Keys() []string
	Rows(key string, want nbdb.Rows) nbdb.Rows
	Apply(ctx context.Context, changes ...nbdb.Change) error
}

// Tracker remembers who holds which network. It is not safe for concurrent use.
type Tracker struct {
	plugin string // ours
	state  *derive.State
	log    *slog.Logger

	byName    map[string]input.NADInfo
	nads      map[string]map[string]input.NADInfo // those of all plugins, by network and name
	verdicts  map[string]verdict                  // by network
	changedAt map[string]time.Time                // by network, when one of its NADs last changed
	stale     sets.Set[string]                    // networks to decide about in the next round
	contested sets.Set[string]                    // networks to decide about at recheckAt
	recheckAt time.Time
}

type verdict struct {
	holder  string
	yielded bool
	// marked is the plugin type that the network's switch named when the verdict was made.
	marked string
}

// NewTracker returns a Tracker for the controller of a plugin type, which passes that controller's rows on to state.
func NewTracker(pluginType string, state *derive.State, log *slog.Logger) *Tracker {
	return &Tracker{
		plugin:    pluginType,
		state:     state,
		log:       log,
		byName:    map[string]input.NADInfo{},
		nads:      map[string]map[string]input.NADInfo{},
		verdicts:  map[string]verdict{},
		changedAt: map[string]time.Time{},
		stale:     sets.New[string](),
		contested: sets.New[string](),
	}
}

// SetNAD records the new state of the NAD with this namespace/name; the zero value means that it is gone.
func (t *Tracker) SetNAD(name string, now input.NADInfo) {
	old := t.byName[name]
	if old.Network != "" {
		collections.Delete(t.nads, old.Network, name)
		t.stale.Insert(old.Network)
	}
	if now.Valid && now != old {
		t.changedAt[now.Network] = time.Now()
	}
	if now == (input.NADInfo{}) {
		delete(t.byName, name)
		return
	}
	t.byName[name] = now
	if now.Network != "" {
		collections.Put(t.nads, now.Network, name, now)
		t.stale.Insert(now.Network)
	}
}

// NextCheck returns when Observe should look again at networks that others hold; ok is false if we want none of them.
func (t *Tracker) NextCheck() (at time.Time, ok bool) { return t.recheckAt, t.contested.Len() > 0 }

// Invalidate has the next round decide about all networks.
func (t *Tracker) Invalidate() {
	for network := range t.nads {
		t.stale.Insert(network)
	}
	for network := range t.verdicts {
		t.stale.Insert(network)
	}
}

// takeStale returns the networks to decide about in a round in which these groups have changed.
func (t *Tracker) takeStale(now time.Time, keys map[rowgroup.Key]bool) sets.Set[string] {
	stale := t.stale
	t.stale = sets.New[string]()
	for k := range keys {
		if k.Kind == rowgroup.KindNetwork {
			stale.Insert(k.Network())
		}
	}
	if !now.Before(t.recheckAt) {
		maps.Copy(stale, t.contested)
		t.recheckAt = now.Add(recheckAfter)
		t.stopYielding(now)
	}
	return stale
}

// stopYielding lets the controller take back the networks whose NADs have changed within longestLag.
func (t *Tracker) stopYielding(now time.Time) {
	maps.DeleteFunc(t.changedAt, func(_ string, at time.Time) bool { return now.Sub(at) >= longestLag })
	for network := range t.changedAt {
		if v := t.verdicts[network]; v.yielded {
			v.yielded = false
			t.verdicts[network] = v
		}
	}
}

// WasTaken reports whether another controller has taken the network of a group since Observe. The caller has just read
// the group's rows, and must not change them in that case. The next Observe decides about the network again.
func (t *Tracker) WasTaken(db Database, k rowgroup.Key, rows nbdb.Rows) bool {
	if rows.Empty() {
		return false
	}
	network := nbrows.NetworkOfRows(k, rows)
	v, known := t.verdicts[network]
	marked := markOf(ownedSwitch(db, network))
	if !known || marked == "" || marked == t.plugin || marked == v.marked {
		return false
	}
	t.stale.Insert(network)
	return true
}

// Observe tells the State which rows of ours some groups have. If a network changes hands, it adds all groups to keys.
// If mayTakeOver is set, it first claims the rows that OVN-Kubernetes has left on our networks.
// rereadNAD stores a NAD again, in the State and in the Tracker.
func (t *Tracker) Observe(ctx context.Context, db Database, keys map[rowgroup.Key]bool, mayTakeOver bool, rereadNAD func(name string)) error {
	ports := sync.OnceValue(func() map[string]portSummary { return t.summarizePorts(db) })
	all := false
	for network := range t.takeStale(time.Now(), keys) {
		state := t.networkState(db, network, ports)
		if t.state.SetLeftToOtherPlugin(network, state.isLeftToOtherPlugin()) {
			for name := range maps.Clone(t.nads[network]) {
				rereadNAD(name)
			}
			state = t.networkState(db, network, ports)
		}
		if t.decideHolder(state) {
			all = true
		}
		if !mayTakeOver {
			continue
		}
		claimed, err := t.takeOver(ctx, db, state)
		if err != nil {
			return err
		}
		all = all || claimed
	}
	if all {
		for _, k := range keysIn(db) {
			keys[k] = true
		}
	}
	for _, k := range rowgroup.Sorted(keys) {
		rows := db.Rows(k.String(), nbdb.Rows{})
		network := nbrows.NetworkOfRows(k, rows)
		if _, known := t.verdicts[network]; !known && !rows.Empty() {
			t.decideHolder(t.networkState(db, network, ports))
		}
		if t.verdicts[network].holder != "" {
			rows = nbdb.Rows{}
		}
		t.state.SetRows(k, rows)
	}
	return nil
}

// decideHolder records who holds a network, and reports whether we have got or lost it.
func (t *Tracker) decideHolder(s networkState) (changedHands bool) {
	old, known := t.verdicts[s.name]
	// Controllers that don't see each other's NADs must not take a network back and forth.
	hadSwitch := old.marked == t.plugin || t.state.HasSwitch(s.name)
	s.yielded = s.wanted && (old.yielded || hadSwitch)
	now := verdict{holder: s.holder(), marked: markOf(s.ownedSwitch)}
	now.yielded = s.yielded && now.holder != ""
	if now.holder != old.holder {
		t.state.SetOtherNetworkOwner(s.name, now.holder)
	}
	t.contested.Delete(s.name)
	if s.wanted && now.holder != "" {
		t.contested.Insert(s.name)
	}
	if now.holder == "" && !s.wanted && s.ownedSwitch == nil {
		delete(t.verdicts, s.name)
		return false
	}
	t.verdicts[s.name] = now
	return known && (old.holder == "") != (now.holder == "")
}

func (t *Tracker) networkState(db Database, network string, ports func() map[string]portSummary) networkState {
	s := networkState{name: network, plugin: t.plugin}
	s.ports = func() portSummary { return ports()[network] }
	nads := t.nads[network]
	for _, name := range slices.Sorted(maps.Keys(nads)) {
		n := nads[name]
		if n.Valid && (!s.wanted || n.Created.Before(s.wantedSince)) {
			s.wanted = true
			s.wantedSince = n.Created
		}
		if !n.Ours {
			s.others = append(s.others, n)
		}
	}
	s.ownedSwitch = ownedSwitch(db, network)
	if s.wanted || s.ownedSwitch != nil {
		s.unowned = unownedRows(db, network)
	}
	return s
}

// ownedSwitch returns the switch that a controller of any plugin type has for a network, or nil.
func ownedSwitch(db Database, network string) *nbdb.Switch {
	switches := db.Rows(rowgroup.Network(network).String(), nbdb.Rows{}).Switches
	if len(switches) == 0 {
		return nil
	}
	return &switches[len(switches)-1]
}

// markOf returns the plugin type that a switch names, or "". The switch may be nil.
func markOf(row *nbdb.Switch) string {
	if row == nil {
		return ""
	}
	return row.ExternalIDs[nbrows.PluginKey]
}

// summarizePorts reads the ports of all controllers, and returns what they say by network.
func (t *Tracker) summarizePorts(db Database) map[string]portSummary {
	out := map[string]portSummary{}
	for _, k := range keysIn(db) {
		if !k.IsPort() {
			continue
		}
		n := t.byName[k.NAD()]
		for _, p := range db.Rows(k.String(), nbdb.Rows{}).Ports {
			network := nbrows.NetworkIn(p.ExternalIDs)
			out[network] = portSummary{
				plugin:    max(out[network].plugin, p.ExternalIDs[nbrows.PluginKey]),
				otherNADs: out[network].otherNADs || !n.Ours,
			}
		}
	}
	return out
}

// keysIn returns the groups that have rows, those of other controllers included.
func keysIn(db Database) []rowgroup.Key {
	var keys []rowgroup.Key
	for _, owner := range db.Keys() {
		if k, ok := rowgroup.Parse(owner); ok {
			keys = append(keys, k)
		}
	}
	return keys
}
