// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package sbdb

import (
	"context"
	"fmt"
	"sync"

	"github.com/google/uuid"
	libovsdb "github.com/ovn-org/libovsdb/ovsdb"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ovsdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/sb"
)

// floodGroup is the name of the Multicast_Group whose ports get the broadcasts of a switch.
const floodGroup = "_MC_flood"

func floodTable() ovsdb.Table {
	return ovsdb.Table{
		Name:     sb.MulticastGroupTable,
		Row:      &sb.MulticastGroup{},
		Columns:  []string{"datapath", "name", "ports"},
		LargeSet: "ports",
		NewSet:   func() ovsdb.Set { return &members{ports: sets.New[uuid.UUID]()} },
		Where:    onDatapaths(nil),
		Keys: func(row any) []string {
			group := row.(*sb.MulticastGroup)
			if group.Name != floodGroup {
				return nil
			}
			return []string{group.Datapath}
		},
	}
}

// onDatapaths always has a condition, since none would select all rows.
func onDatapaths(datapaths []string) []libovsdb.Condition {
	var conditions []libovsdb.Condition
	for _, id := range append(datapaths, uuid.Nil.String()) {
		conditions = append(conditions, libovsdb.NewCondition("datapath", libovsdb.ConditionEqual, libovsdb.UUID{GoUUID: id}))
	}
	return conditions
}

// members has the ports of a Multicast_Group, by the UUIDs of their bindings.
type members struct {
	mu    sync.Mutex
	ports sets.Set[uuid.UUID]
	// removed are those that the last update took out. Only the session's followers read it.
	removed []string
}

func (m *members) Toggle(elements []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.removed = nil
	for _, element := range elements {
		id, _ := uuid.Parse(element) // the column has only UUIDs
		if !m.ports.Has(id) {
			m.ports.Insert(id)
			continue
		}
		m.ports.Delete(id)
		m.removed = append(m.removed, element)
	}
}

func (m *members) has(port *sb.PortBinding) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	id, _ := uuid.Parse(port.UUID)
	return m.ports.Has(id)
}

// missesBroadcasts returns false until the flood group of the port's switch is known.
func missesBroadcasts(s *ovsdb.Session, port *sb.PortBinding) bool {
	for _, row := range s.Find(sb.MulticastGroupTable, port.Datapath) {
		if m, ok := s.Set(sb.MulticastGroupTable, row.(*sb.MulticastGroup).UUID).(*members); ok {
			return !m.has(port)
		}
	}
	return false
}

// floodWatcher has the server send the multicast groups of the switches with our ports, and reports the
// ports that are missing from them. It lasts for one session.
type floodWatcher struct {
	session     *ovsdb.Session
	report      func(externalIDs map[string]string)
	newDatapath chan struct{}

	mu        sync.Mutex
	datapaths sets.Set[string]
}

func watchFloodGroups(ctx context.Context, s *ovsdb.Session, report func(externalIDs map[string]string)) error {
	w := &floodWatcher{session: s, report: report, newDatapath: make(chan struct{}, 1)}
	s.Follow(w.follow)
	for {
		if err := s.Restrict(ctx, sb.MulticastGroupTable, onDatapaths(w.collectDatapaths())); err != nil {
			return fmt.Errorf("select the rows of Multicast_Group: %w", err)
		}
		for _, row := range s.Rows(sb.PortBindingTable) {
			w.check(row)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-w.newDatapath:
		}
	}
}

func (w *floodWatcher) collectDatapaths() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.datapaths = sets.New[string]()
	for _, row := range w.session.Rows(sb.PortBindingTable) {
		w.datapaths.Insert(row.(*sb.PortBinding).Datapath)
	}
	return w.datapaths.UnsortedList()
}

func (w *floodWatcher) follow(table string, _, after any) {
	switch row := after.(type) {
	case *sb.PortBinding:
		w.watch(row.Datapath)
	case *sb.MulticastGroup:
		for _, id := range w.session.Set(table, row.UUID).(*members).removed {
			w.check(w.session.Row(sb.PortBindingTable, id))
		}
	}
}

func (w *floodWatcher) watch(datapath string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.datapaths.Has(datapath) {
		return
	}
	select {
	case w.newDatapath <- struct{}{}:
	default:
	}
}

func (w *floodWatcher) check(row any) {
	if port, ok := row.(*sb.PortBinding); ok && missesBroadcasts(w.session, port) {
		w.report(port.ExternalIDs)
	}
}
