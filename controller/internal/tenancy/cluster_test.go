// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package tenancy

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/json"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/adopted"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// cluster holds what the API server and the northbound database store, and the controller that runs on them.
type cluster struct {
	zone    string
	now     time.Time
	objects map[object.Ref]*unstructured.Unstructured
	pods    map[object.Ref]*workload
	grants  map[string]*v1alpha1.NetworkGrant // the same as in objects, by name
	records map[string]*adopted.Record
	rows    map[rowgroup.Key]nbdb.Rows
	// named lists the networks that each NAD has named so far, the present one last.
	named map[string][]string

	controller
}

func newCluster(zone string) *cluster {
	c := &cluster{
		zone:    zone,
		now:     time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC),
		objects: map[object.Ref]*unstructured.Unstructured{},
		pods:    map[object.Ref]*workload{},
		grants:  map[string]*v1alpha1.NetworkGrant{},
		records: map[string]*adopted.Record{},
		rows:    map[rowgroup.Key]nbdb.Rows{},
		named:   map[string][]string{},
	}
	c.startController()
	for _, name := range []string{tenantA, tenantB, "default"} {
		c.apply(object.Ref{Kind: object.KindNamespace, Name: name}, "{}")
	}
	c.apply(object.NAD(sharedNAD), nadText(sharedNAD, "lan", `"topology":"localnet"`, ""))
	c.round()
	return c
}

// must panics after an error, so that the sequence is reported.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func decode[T any](text string) T {
	var value T
	err := json.Unmarshal([]byte(text), &value)
	return must(value, err)
}

// apply creates or edits an object as the API server does.
func (c *cluster) apply(o object.Ref, text string) {
	u := &unstructured.Unstructured{Object: decode[map[string]any](text)}
	u.SetKind(o.Kind)
	u.SetNamespace(o.Namespace)
	u.SetName(o.Name)
	u.SetUID(types.UID(o.Name))
	u.SetCreationTimestamp(metav1.NewTime(c.now))
	u.SetGeneration(1)
	if old := c.objects[o]; old != nil {
		u.SetCreationTimestamp(old.GetCreationTimestamp())
		u.SetGeneration(old.GetGeneration() + 1)
		u.Object["status"] = old.Object["status"]
	}
	c.objects[o] = u
	c.changed.Insert(o)
	switch o.Kind {
	case object.KindGrant:
		c.grants[o.Name] = fixture.Typed[v1alpha1.NetworkGrant](u)
	case object.KindNAD:
		config, _, _ := unstructured.NestedString(u.Object, "spec", "config")
		c.named[o.NamespacedName()] = append(c.named[o.NamespacedName()], decode[metav1.ObjectMeta](config).Name)
	}
}

func (c *cluster) remove(o object.Ref) {
	delete(c.objects, o)
	delete(c.pods, o)
	if o.Kind == object.KindGrant {
		delete(c.grants, o.Name)
	}
	c.changed.Insert(o)
}

func (c *cluster) writeGrantStatus(name string, status v1alpha1.NetworkGrantStatus) {
	if reflect.DeepEqual(c.grants[name].Status, status) {
		return
	}
	c.grants[name].Status = status
	o := object.Ref{Kind: object.KindGrant, Name: name}
	u := &unstructured.Unstructured{Object: maps.Clone(c.objects[o].Object)}
	u.Object["status"] = decode[map[string]any](string(must(json.Marshal(status))))
	c.objects[o] = u
	c.changed.Insert(o)
}

func (c *cluster) hasRows(k rowgroup.Key) bool { return !c.rows[k].Empty() }

// switchOwner returns the network that has the switch with a name, or "".
func (c *cluster) switchOwner(name string) string {
	for k, rows := range c.rows {
		if slices.ContainsFunc(rows.Switches, func(s nbdb.Switch) bool { return s.Name == name }) {
			return k.Network()
		}
	}
	return ""
}

// accepts reports whether the database takes a group's rows: their names must be free, and their switch must exist.
func (c *cluster) accepts(k rowgroup.Key, want nbdb.Rows) bool {
	for _, p := range want.Ports {
		if c.isPortOfOther(k, p.Name) {
			return false
		}
	}
	return len(want.Switches) > 0 || !slices.ContainsFunc(switchesUnder(want), func(name string) bool { return c.switchOwner(name) == "" })
}

func (c *cluster) isPortOfOther(k rowgroup.Key, name string) bool {
	for other, rows := range c.rows {
		if other != k && slices.ContainsFunc(rows.Ports, func(p nbdb.Port) bool { return p.Name == name }) {
			return true
		}
	}
	return false
}

// switchesUnder returns the names of the switches that rows are on.
func switchesUnder(rows nbdb.Rows) (names []string) {
	for _, p := range rows.Ports {
		names = append(names, p.Switch)
	}
	for _, q := range rows.QoS {
		names = append(names, q.Switch)
	}
	for _, a := range rows.ACLs {
		if strings.HasSuffix(a.On, "_switch") {
			names = append(names, a.On)
		}
	}
	return slices.Compact(names)
}

// storeRows copies the members, which the State goes on changing.
func (c *cluster) storeRows(k rowgroup.Key, rows nbdb.Rows) {
	if rows.Empty() {
		delete(c.rows, k)
		return
	}
	for i, group := range rows.PortGroups {
		rows.PortGroups[i].Ports = nbdb.NewMembers(slices.Collect(group.Ports.All())...)
	}
	for i, set := range rows.AddressSets {
		rows.AddressSets[i].Addresses = nbdb.NewMembers(slices.Collect(set.Addresses.All())...)
	}
	c.rows[k] = rows
}
