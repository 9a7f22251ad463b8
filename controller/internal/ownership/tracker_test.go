// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ownership

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plugintype"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	network = "lan"
	nadName = "ns/lan"
)

var networkKey = rowgroup.Network(network)

// typeChanges has the old and the new plugin type of a NAD.
var typeChanges = [][2]string{{derive.DefaultPluginType, plugintype.Beside}, {plugintype.Beside, derive.DefaultPluginType}, {"a", "b"}}

// database has at most one switch of a controller, and one of OVN-Kubernetes.
type database struct {
	rows map[string]nbdb.Rows
	// marks lists the plugin types that the switch has named.
	marks []string
	// afterRead, if it is set, runs once after the next call of Rows.
	afterRead func()
}

func newDatabase() *database { return &database{rows: map[string]nbdb.Rows{}} }

func (db *database) Keys() []string { return slices.Collect(maps.Keys(db.rows)) }

func (db *database) Rows(key string, _ nbdb.Rows) nbdb.Rows {
	rows := db.rows[key]
	rows.Switches = slices.Clone(rows.Switches)
	if then := db.afterRead; then != nil {
		db.afterRead = nil
		then()
	}
	return rows
}

func (*database) Apply(context.Context, ...nbdb.Change) error {
	return errors.New("no rows of OVN-Kubernetes may be taken over here")
}

func (db *database) holder() string { return markOf(ownedSwitch(db, network)) }

// controller does with a Tracker what the controller's loop does. The events of its life are methods.
type controller struct {
	*Tracker
	t  *testing.T
	db *database
	// types has the plugin type of each version of the NAD, and seen counts the versions that the controller has read.
	types []string
	seen  int
	// wants is whether the NAD was valid and ours at the last verdict.
	wants bool
}

func newController(t *testing.T, db *database, plugin string, types ...string) *controller {
	state := derive.New(derive.Options{PluginType: plugin})
	return &controller{Tracker: NewTracker(plugin, state, slog.New(slog.DiscardHandler)), t: t, db: db, types: types}
}

// read stores the next version of the NAD.
func (c *controller) read() {
	c.seen++
	c.rereadNAD(nadName)
}

func (c *controller) rereadNAD(name string) {
	config := fmt.Sprintf(`{"name":%q,"type":%q,"netAttachDefName":%q,"topology":"localnet","ipam":{"type":"dhcp"}}`, network, c.types[c.seen-1], name)
	nad := &unstructured.Unstructured{Object: map[string]any{
		"metadata": map[string]any{"namespace": "ns", "name": "lan", "generation": int64(c.seen)},
		"spec":     map[string]any{"config": config},
	}}
	c.SetNAD(name, c.state.SetNAD(object.NAD(name), nad))
}

func (c *controller) observe() {
	if err := c.Observe(c.t.Context(), c.db, map[rowgroup.Key]bool{networkKey: true}, true, c.rereadNAD); err != nil {
		c.t.Fatal(err)
	}
	c.wants = c.byName[nadName].Valid
}

// write makes the switch ours if the last verdict allows that. An unwanted switch stays, as it does while it has ports.
func (c *controller) write() {
	have := c.db.Rows(networkKey.String(), nbdb.Rows{})
	if !c.wants || c.verdicts[network].holder != "" || c.db.holder() == c.plugin || c.WasTaken(c.db, networkKey, have) {
		return
	}
	row := nbdb.Switch{Name: podnet.SwitchName(network), ExternalIDs: map[string]string{nbrows.PluginKey: c.plugin}}
	want := nbdb.Rows{Switches: []nbdb.Switch{row}}
	c.db.rows[networkKey.String()] = want
	c.db.marks = append(c.db.marks, c.plugin)
	c.state.RecordWrite(networkKey, want)
}

// play runs events: r is read, o is observe, and w is write.
func (c *controller) play(events string) {
	for _, event := range events {
		map[rune]func(){'r': c.read, 'o': c.observe, 'w': c.write}[event]()
	}
}

// newPair returns the controllers of a change of type, of which the first has held the network for a long time.
func newPair(t *testing.T, change [2]string, types ...string) (db *database, first, second *controller) {
	db = newDatabase()
	first = newController(t, db, change[0], types...)
	second = newController(t, db, change[1], types...)
	first.play("rowo")
	second.play("row")
	time.Sleep(time.Hour)
	return db, first, second
}

// runFor gives each controller a round at every recheck.
func runFor(d time.Duration, controllers ...*controller) {
	for range d / recheckAfter {
		time.Sleep(recheckAfter)
		for _, c := range controllers {
			c.play("ow")
		}
	}
}

// interleavings returns all merges of two sequences of events. Those of the second are in capitals.
func interleavings(first, second string) iter.Seq[string] {
	var merge func(done, first, second string, yield func(string) bool) bool
	merge = func(done, first, second string, yield func(string) bool) bool {
		if first == "" || second == "" {
			return yield(done + first + second)
		}
		return merge(done+first[:1], first[1:], second, yield) && merge(done+second[:1], first, second[1:], yield)
	}
	return func(yield func(string) bool) { merge("", first, strings.ToUpper(second), yield) }
}

func playBoth(order string, first, second *controller) {
	for event := range strings.SplitSeq(order, "") {
		if lower := strings.ToLower(event); lower != event {
			second.play(lower)
			continue
		}
		first.play(event)
	}
}

func TestTypeChangesInEveryOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, change := range typeChanges {
			for order := range interleavings("owrow", "rowow") {
				db, first, second := newPair(t, change, change[:]...)
				playBoth(order, first, second)
				runFor(2*recheckAfter, first, second)
				if !slices.Equal(db.marks, change[:]) || second.verdicts[network].holder != "" {
					t.Fatalf("order %s: the switch has named %q, want %q; the new controller's verdict is %+v", order, db.marks, change, second.verdicts[network])
				}
			}
		}
	})
}

// TestTypeChangesBackInEveryOrder lets the second controller act on a type that the NAD no longer has.
func TestTypeChangesBackInEveryOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, change := range typeChanges {
			for _, events := range []string{"rowrow", "rrow"} {
				for order := range interleavings(events, "rowr") {
					db, first, second := newPair(t, change, change[0], change[1], change[0])
					playBoth(order, first, second)
					runFor(2*recheckAfter, first, second)
					if db.holder() != change[0] || first.verdicts[network].holder != "" {
						t.Fatalf("order %s: the switch has named %q, want %q at the end; its controller's verdict is %+v", order, db.marks, change[0], first.verdicts[network])
					}
				}
			}
		}
	})
}

// TestNewNetworkInEveryOrder has a NAD of the type ovn-dhcp, which both controllers would serve.
func TestNewNetworkInEveryOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for order := range interleavings("rowow", "rowow") {
			db := newDatabase()
			first := newController(t, db, derive.DefaultPluginType, plugintype.Beside)
			second := newController(t, db, plugintype.Beside, plugintype.Beside)
			playBoth(order, first, second)
			runFor(2*recheckAfter, first, second)
			if slices.Index(db.marks, plugintype.Beside) != len(db.marks)-1 || db.holder() != plugintype.Beside {
				t.Fatalf("order %s: the switch has named %q, want it to stay with %q", order, db.marks, plugintype.Beside)
			}
		}
	})
}

// TestNetworkIsTakenDuringObserve changes the switch after the verdict, and before its rows are passed to the State.
func TestNetworkIsTakenDuringObserve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, change := range typeChanges {
			db, first, second := newPair(t, change, change[:]...)
			db.afterRead = func() { second.play("row") }
			first.play("owow")
			if !slices.Equal(db.marks, change[:]) {
				t.Errorf("the switch has named %q, want %q", db.marks, change)
			}
		}
	})
}

// TestControllersWithDifferentNADsSettle has controllers that read different directories, so neither ever sees the other's type.
func TestControllersWithDifferentNADsSettle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, change := range typeChanges {
			for _, headStart := range []time.Duration{0, recheckAfter, longestLag} {
				db := newDatabase()
				first := newController(t, db, change[0], change[0])
				second := newController(t, db, change[1], change[1])
				first.play("row")
				runFor(headStart, first)
				second.play("row")
				runFor(longestLag, first, second)
				settled := slices.Clone(db.marks)
				runFor(10*longestLag, first, second)
				if !slices.Equal(db.marks, settled) || headStart == longestLag && !slices.Equal(db.marks, change[:]) {
					t.Errorf("with a head start of %v, the switch has named %q, and then %q", headStart, settled, db.marks[len(settled):])
				}
			}
		}
	})
}

// TestNetworkOfOVNKubernetesInEveryOrder has a network without DHCP whose name a later NAD of ours has too.
func TestNetworkOfOVNKubernetesInEveryOrder(t *testing.T) {
	theirNAD := input.NADInfo{Name: "other/lan", Declaration: input.Declaration{Network: network, Plugin: plugintype.OVNKubernetes}}
	theirRows := nbdb.Rows{Switches: []nbdb.Switch{{Name: podnet.SwitchName(network)}}}
	synctest.Test(t, func(t *testing.T) {
		for _, plugin := range []string{derive.DefaultPluginType, plugintype.Beside} {
			// n and s create their NAD and switch, and x removes both.
			for order := range interleavings("nsx", "roo") {
				db := newDatabase()
				c := newController(t, db, plugin, plugin)
				for _, event := range order {
					switch event {
					case 'n':
						c.SetNAD(theirNAD.Name, theirNAD)
					case 's':
						db.rows[nbdb.Unowned(network)] = theirRows
					case 'x':
						c.SetNAD(theirNAD.Name, input.NADInfo{})
						clear(db.rows)
					default:
						c.play(strings.ToLower(string(event)))
					}
					_, isRechecked := c.NextCheck()
					if holder := c.verdicts[network].holder; event == 'O' && len(db.rows) > 0 && (!strings.HasPrefix(holder, "OVN-Kubernetes") || !isRechecked) {
						t.Fatalf("%s, order %s: the holder is %q, and is checked again: %t", plugin, order, holder, isRechecked)
					}
				}
				runFor(recheckAfter, c)
				if _, isRechecked := c.NextCheck(); db.holder() != plugin || isRechecked {
					t.Fatalf("%s, order %s: the free network belongs to %q, and is checked again: %t", plugin, order, db.holder(), isRechecked)
				}
			}
		}
	})
}
