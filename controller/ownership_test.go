// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// sharedDatabase ends a controller that doesn't stop writing.
type sharedDatabase struct {
	nbdb.Fake
	mu sync.Mutex // guards the Members of the Fake's only session
}

// Rows gives each caller Members of its own, as separate sessions would.
func (db *sharedDatabase) Rows(key string, want nbdb.Rows) nbdb.Rows {
	db.mu.Lock()
	defer db.mu.Unlock()
	rows := db.Fake.Rows(key, want)
	for i, group := range rows.PortGroups {
		rows.PortGroups[i].Ports = nbdb.NewMembers(slices.Collect(group.Ports.All())...)
	}
	for i, set := range rows.AddressSets {
		rows.AddressSets[i].Addresses = nbdb.NewMembers(slices.Collect(set.Addresses.All())...)
	}
	return rows
}

func (db *sharedDatabase) Apply(ctx context.Context, changes ...nbdb.Change) error {
	if db.Transactions() > 50 {
		return context.DeadlineExceeded
	}
	return db.Fake.Apply(ctx, changes...)
}

// control starts a controller with a source of its own, and lets it settle.
func (db *sharedDatabase) control(t *testing.T, plugin string, objects ...string) (m *memory, stop func()) {
	return db.controlThrough(t, db, plugin, objects...)
}

// controlThrough is like control for a controller that reaches the database through a wrapper.
func (db *sharedDatabase) controlThrough(t *testing.T, wrapper Database, plugin string, objects ...string) (m *memory, stop func()) {
	m = newMemory()
	m.set(t, strings.Join(objects, "\n---\n"))
	c, err := New(Config{Source: m, Database: wrapper, PluginType: plugin, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		if err := c.Run(ctx); ctx.Err() == nil {
			t.Errorf("controller of %s ended after %d transactions: %v", plugin, db.Transactions(), err)
		}
	}()
	settle()
	return m, cancel
}

func settle() {
	time.Sleep(2 * unboundAfter)
	synctest.Wait()
}

// networkObjects returns a NAD, with a pod and a policy of the same name.
func networkObjects(plugin, nad, network string) string {
	all := strings.Join([]string{fixture.NAD, fixture.Pod(nad, mac1, "192.0.2.7/24"), everybody}, "\n---\n")
	return strings.NewReplacer(DefaultPluginType, plugin, ": net}", ": "+nad+"}", "ns/net", "ns/"+nad, `"net"`, `"`+network+`"`, "peers", nad).Replace(all)
}

func forPluginPairs(t *testing.T, test func(t *testing.T, db *sharedDatabase, first, second string)) {
	for _, pair := range [][2]string{{DefaultPluginType, "b"}, {"a", DefaultPluginType}, {"a", "b"}} {
		t.Run(pair[0]+"+"+pair[1], func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, &sharedDatabase{}, pair[0], pair[1]) })
		})
	}
}

func (db *sharedDatabase) wantRows(t *testing.T, when, want string) {
	t.Helper()
	if d := cmp.Diff(want, db.String()); d != "" {
		t.Errorf("rows %s (-want +got):\n%s", when, d)
	}
}

func TestPluginTypesShareDatabase(t *testing.T) {
	forPluginPairs(t, func(t *testing.T, db *sharedDatabase, first, second string) {
		red, blue := networkObjects(first, "red", "red"), networkObjects(second, "blue", "blue")
		db.control(t, first, red, blue)
		before, each := db.String(), db.Transactions()
		m, _ := db.control(t, second, red, blue)
		if got := db.Transactions(); got != 2*each || len(db.All().Ports) != 4 || m.reported() != "" {
			t.Errorf("%d transactions, want %d; problems: %s; rows:\n%s", got, 2*each, m.reported(), db)
		}
		for _, kind := range []string{object.KindPod, object.KindPolicy, object.KindNAD} {
			m.remove(kind, "ns/red")
			m.remove(kind, "ns/blue")
		}
		settle()
		db.wantRows(t, "when the second has no objects", before)
	})
}

func TestSwitchOfEarlierVersionKeepsItsPlugin(t *testing.T) {
	forPluginPairs(t, func(t *testing.T, db *sharedDatabase, first, second string) {
		red := networkObjects(first, "red", "red")
		_, stop := db.control(t, first, red)
		stop()
		settle()
		current := db.String()
		if err := db.Edit(func(rows *nbdb.Rows) { delete(rows.Switches[0].ExternalIDs, nbrows.PluginKey) }); err != nil {
			t.Fatal(err)
		}
		earlier := db.String()
		db.control(t, second)
		db.wantRows(t, "after the other's start", earlier)
		db.control(t, first, red)
		db.wantRows(t, "after its own start", current)
	})
}

func TestPluginTypesWantOneNetwork(t *testing.T) {
	forPluginPairs(t, func(t *testing.T, db *sharedDatabase, first, second string) {
		red, blue := networkObjects(first, "red", "lan"), networkObjects(second, "blue", "lan")
		holder, _ := db.control(t, first, red, blue)
		before := db.String()
		m, _ := db.control(t, second, red, blue)
		m.remove(object.KindNAD, "ns/red") // its pod is still there
		settle()
		db.wantRows(t, "while the first has a pod", before)
		for _, want := range []string{"NetworkAttachmentDefinition ns/blue: " + podevent.NameCollision, "MultiNetworkPolicy ns/blue: " + podevent.NetworkUnusable} {
			if !strings.Contains(m.reported(), want) {
				t.Errorf("problems lack %q:\n%s", want, m.reported())
			}
		}
		holder.remove(object.KindPod, "ns/red")
		holder.remove(object.KindNAD, "ns/red")
		settle()
		if got := db.String(); !strings.Contains(got, "ns.blue_ns_blue") || strings.Contains(got, "ns/red") {
			t.Errorf("rows when the first has left:\n%s", got)
		}
	})
}

// TestOlderDHCPNetworkOfOVNKubernetesKeepsItsName reaches a database before OVN-Kubernetes does, as on a new node.
func TestOlderDHCPNetworkOfOVNKubernetesKeepsItsName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := &sharedDatabase{}
		later := strings.Replace(networkObjects("ovn-dhcp", "ours", "lan"), "metadata: {", `metadata: {creationTimestamp: "2026-01-02T00:00:00Z", `, 1)
		m, _ := db.control(t, "ovn-dhcp", networkObjects(DefaultPluginType, "theirs", "lan"), later)
		db.wantRows(t, "with the name of an older network", (&sharedDatabase{}).String())
		if want := "NetworkAttachmentDefinition ns/ours: " + podevent.NameCollision; !strings.Contains(m.reported(), want) {
			t.Errorf("problems lack %q:\n%s", want, m.reported())
		}
	})
}

func TestLaterDHCPNetworkOfOVNKubernetesIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := &sharedDatabase{}
		m, _ := db.control(t, "ovn-dhcp", networkObjects("ovn-dhcp", "ours", "lan"))
		before := db.String()
		m.set(t, networkObjects(DefaultPluginType, "theirs", "lan"))
		settle()
		db.wantRows(t, "when a later network has the same name", before)
		if want := "NetworkAttachmentDefinition ns/theirs: " + podevent.NameCollision; !strings.Contains(m.reported(), want) {
			t.Errorf("problems lack %q:\n%s", want, m.reported())
		}
	})
}

// TestNetworkChangesPluginType leaves the first controller running, unaware of the change.
func TestNetworkChangesPluginType(t *testing.T) {
	forPluginPairs(t, func(t *testing.T, db *sharedDatabase, first, second string) {
		db.control(t, first, networkObjects(first, "red", "red"))
		m, _ := db.control(t, second, networkObjects(second, "red", "red"))
		if got := strings.Count(db.String(), nbrows.PluginKey+` = "`+second+`"`); got != 2 || m.reported() != "" {
			t.Errorf("%d rows name the new type, want switch and port; problems: %s", got, m.reported())
		}
	})
}

func TestPolicyReportsRefusedSharedRows(t *testing.T) {
	for _, group := range []rowgroup.Kind{rowgroup.KindDeny, rowgroup.KindSet} {
		startBench(t, func(b *bench) {
			b.db.refuseGroup(group)
			b.change(everybody)
			b.wantProblem("while refused", "MultiNetworkPolicy ns/peers: "+podevent.NorthboundRefused)
			b.db.refuseNoGroup()
			settle()
			b.wantProblem("afterwards", "")
		}, fixture.NAD, fixture.Pod("p1", mac1, "192.0.2.7/24"))
	}
}
