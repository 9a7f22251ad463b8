// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// derivedRows returns, by owner, the rows that a stopped loop wants and was free to write.
func (b *bench) derivedRows() map[string]nbdb.Rows {
	if b.loop.zone.err() != nil {
		return nil
	}
	all := map[string]nbdb.Rows{}
	for k := range b.loop.state.Keys() {
		b.loop.state.Derive(k, func(out derived.Outcome) bool {
			if !out.Rows.Empty() && !b.loop.isRetried(k) {
				all[k.String()] = out.Rows
			}
			return false
		})
	}
	return all
}

// editableRows replaces each table of rows by a copy, and returns the structs in these.
func editableRows(rows *nbdb.Rows) []reflect.Value {
	var all []reflect.Value
	for _, table := range reflect.ValueOf(rows).Elem().Fields() {
		table.Set(reflect.AppendSlice(reflect.Zero(table.Type()), table))
		for _, row := range table.Seq2() {
			all = append(all, row)
		}
	}
	return all
}

// content returns rows as text, without the fields that only stored rows, or only wanted ones, have.
func content(rows nbdb.Rows) string {
	for _, row := range editableRows(&rows) {
		for _, name := range []string{"UUID", "Owner", "Up", "Switch", "Router", "RouterPort"} {
			if field := row.FieldByName(name); field.IsValid() {
				field.SetZero()
			}
		}
	}
	return rows.String()
}

// differenceFrom compares the database with derived rows, without the help of nbdb.Diff.
func (b *bench) differenceFrom(derived map[string]nbdb.Rows) string {
	ports := sets.New[string]()
	for _, p := range b.db.All().Ports {
		ports.Insert(p.Name)
	}
	for owner, rows := range derived {
		rows.PortGroups = slices.Clone(rows.PortGroups)
		for i, group := range rows.PortGroups { // a derived group also names ports that were refused
			members := sets.New(slices.Collect(group.Ports.All())...)
			rows.PortGroups[i].Ports = nbdb.NewMembers(sets.List(members.Intersection(ports))...)
		}
		if want, got := content(rows), content(b.db.Rows(owner, nbdb.Rows{})); want != got {
			return cmp.Diff(want, got)
		}
	}
	return ""
}

// wantKeysRemovable checks that nbdb.Diff acts when any one key is taken from a map of derived rows, which must be those
// in the database. It skips the keys in checked, and adds the others, as "Port.Options:key".
func (b *bench) wantKeysRemovable(derived map[string]nbdb.Rows, checked sets.Set[string]) {
	b.t.Helper()
	for owner, want := range derived {
		have := b.db.Rows(owner, want)
		for _, row := range editableRows(&want) {
			for field, value := range row.Fields() {
				full, _ := value.Interface().(map[string]string)
				for key := range full {
					name := row.Type().Name() + "." + field.Name + ":" + key
					if checked.Has(name) || key == nbdb.IDKey || key == nbdb.OwnIDKey { // no row loses its identity
						continue
					}
					checked.Insert(name)
					without := maps.Clone(full)
					delete(without, key)
					value.Set(reflect.ValueOf(without))
					if change, err := nbdb.Diff(owner, have, want); err != nil || change.Empty() {
						b.t.Errorf("nbdb.Diff doesn't remove %s (error: %v); see nbdb/mapkeys.go", name, err)
					}
					value.Set(reflect.ValueOf(full))
				}
			}
		}
	}
}

// TestEveryKeyIsRemovable has the controller write each kind of row, with all optional keys.
func TestEveryKeyIsRemovable(t *testing.T) {
	const answer = `{"lease_time":900,"dns":["192.0.2.53"],"ntp":["192.0.2.54"],"domain":"a","search":["a"],"mtu":1400,` +
		`"routes":[{"dest":"10.0.0.0/8","nextHop":"192.0.2.254"}]}`
	const qos = `
apiVersion: k8s.ovn.org/v1alpha1
kind: NetworkQoS
metadata: {namespace: ns, name: q}
spec:
  networkSelectors: [{networkSelectionType: NetworkAttachmentDefinitions, networkAttachmentDefinitionSelector: {}}]
  egress: [{dscp: 1, classifier: {to: [{podSelector: {}}]}}]
`
	checked := sets.New[string]()
	for _, plugin := range []string{DefaultPluginType, "other"} {
		b := &bench{configure: func(cfg *Config, _ *memory) { cfg.PluginType = plugin }}
		b.run(t, func(b *bench) {
			b.change(strings.ReplaceAll(fixture.LearningNAD, DefaultPluginType, plugin))
			b.change(clientYAML("p1", mac1, "", "616263", podnet.StateOpen))
			b.change(fixture.VM("p2", mac2, "192.0.2.2/24", podnet.StateOpen))
			b.change(answeredYAML(3, answer, time.Now().Add(time.Hour)))
			b.wantProblem("with all objects", "")
			b.stop()
			b.wantKeysRemovable(b.derivedRows(), checked)
		}, everybody, qos)
	}
	for _, name := range []string{
		"Port.ExternalIDs:" + clientIDKey, "Port.Options:disable_garp_rarp", "ACL.ExternalIDs:gress-index",
		"QoS.ExternalIDs:rule-index", "Router.Options:mac_binding_age_threshold", "DHCPOptions.Options:classless_static_route",
	} {
		if !checked.Has(name) {
			t.Errorf("the objects didn't lead to %s", name)
		}
	}
}

const clientIDKey = "ovn-dhcp-ipam/dhcp-client-id"

// TestClientIdentifierPassesToNextPod checks that a pod can have the identifier that another pod no longer sends.
func TestClientIdentifierPassesToNextPod(t *testing.T) {
	const id, port2 = "616263", "ns.net_ns_p2"
	withID := clientYAML("p1", mac1, "192.0.2.1/24", id, podnet.StateBound)
	withoutID := clientYAML("p1", mac1, "192.0.2.1/24", "", podnet.StateBound)
	next := clientYAML("p2", mac2, "", id, "")
	for name, restart := range map[string]bool{"while running": false, "on rows of an earlier release": true} {
		t.Run(name, func(t *testing.T) {
			startBench(t, func(b *bench) {
				if restart {
					b.stop() // earlier releases, too, left the row as it was
				}
				b.change(withoutID)
				b.change(next)
				if restart {
					b.start()
				}
				b.wantNetworkAnd("in the end", port1, port2)
				b.wantProblem("in the end", "")
				for port, want := range map[string]string{port1: "", port2: id} {
					if got := b.port("in the end", port).ExternalIDs[clientIDKey]; got != want {
						t.Errorf("port %s has client identifier %q, want %q", port, got, want)
					}
				}
			}, fixture.NAD, withID)
		})
	}
}
