// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package sbdb is a view of OVN's southbound database: where the logical ports of our networks are
// bound (tables Port_Binding and Chassis), whether they get broadcasts (table Multicast_Group), and what
// the learners have observed (table MAC_Binding).
// The server sends only those rows, so other networks cost nothing. The package writes nothing,
// except that it deletes rows of MAC_Binding that a learner no longer needs, and outdated rows of FDB.
package sbdb

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ovsdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/sb"
)

// Config says where the southbound database is, and which ports to look at.
type Config struct {
	ovsdb.Server
	// PortKey and PortValue are the pair that all ports of interest have in their external_ids. OVN
	// copies it from the logical switch port.
	PortKey, PortValue string
}

// View is what OVN has bound and learned. It is safe for concurrent use.
type View struct {
	cfg            ovsdb.Config
	session        atomic.Pointer[ovsdb.Session] // nil while there is none
	chassisChanged func()                        // see FollowChassis

	mu       sync.Mutex
	learners []string      // sorted
	changed  chan struct{} // closed and replaced when learners change
}

// New checks cfg, including its files. It doesn't connect before Run.
func New(cfg Config) (*View, error) {
	if cfg.PortKey == "" || cfg.PortValue == "" || cfg.Log == nil {
		return nil, errors.New("southbound database: PortKey, PortValue and Log must be set")
	}
	tables := append(bindingTables(cfg.PortKey, cfg.PortValue), floodTable(), ovsdb.Table{
		Name: sb.MACBindingTable, Row: &sb.MACBinding{}, Columns: []string{"logical_port", "ip", "mac", "timestamp"},
		Where: observedBy(nil),
		Keys:  func(row any) []string { return []string{row.(*sb.MACBinding).MAC} },
	})
	// Port bindings can be followed without a write.
	out, err := ovsdb.Config{Server: cfg.Server, Database: ovsdb.MustDatabase(sb.Schema(), tables...), AllowReadOnly: true, Dependency: dependency.Southbound}.Checked()
	if err != nil {
		return nil, fmt.Errorf("southbound database: %w", err)
	}
	return &View{cfg: out, changed: make(chan struct{}), chassisChanged: func() {}}, nil
}

// Reach returns nil if the database answers now, whatever state the sessions of Run are in.
func (v *View) Reach(ctx context.Context) error { return v.cfg.Reach(ctx) }

// Connected reports whether Run has a session.
func (v *View) Connected() bool { return v.session.Load() != nil }

// Run keeps the view in step until ctx ends, and returns ctx's error.
//
//   - synced is called at the start of each session. Changes between sessions are not reported, so
//     the caller has to look at all ports.
//   - bound is called after that, with the external_ids of each port whose binding is new, has
//     changed or is gone, or that begins to miss broadcasts.
//   - observed is called with a learner's router port and a MAC address that it has heard: for all
//     rows that exist, and for each that is new, has changed or is gone.
//
// The functions must return quickly, and can be called at the same time. The other methods return the state.
func (v *View) Run(ctx context.Context, synced func(), bound func(externalIDs map[string]string), observed func(routerPort, mac string)) error {
	return ovsdb.Run(ctx, v.cfg, func(ctx context.Context, s *ovsdb.Session) error {
		s.Follow(func(_ string, before, after any) {
			for _, row := range []any{before, after} {
				switch row := row.(type) {
				case *sb.PortBinding:
					bound(row.ExternalIDs)
				case *chassisRow:
					v.chassisChanged()
				case *sb.MACBinding:
					observed(row.LogicalPort, row.MAC)
				}
			}
		})
		v.session.Store(s)
		defer v.session.Store(nil)
		synced()
		v.chassisChanged()
		g, ctx := errgroup.WithContext(ctx)
		g.Go(func() error { return v.watchLearners(ctx, s) })
		g.Go(func() error { return watchFloodGroups(ctx, s, bound) })
		return g.Wait()
	})
}

// watchLearners has the server send the MAC_Binding rows of the current learners, until ctx ends.
func (v *View) watchLearners(ctx context.Context, s *ovsdb.Session) error {
	for {
		v.mu.Lock()
		learners, changed := v.learners, v.changed
		v.mu.Unlock()
		if err := s.Restrict(ctx, sb.MACBindingTable, observedBy(learners)); err != nil {
			return fmt.Errorf("select the rows of MAC_Binding: %w", err)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		}
	}
}

// SetLearners says which router ports are learners. Soon afterwards the view has their rows of
// MAC_Binding, and no others.
func (v *View) SetLearners(routerPorts []string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	learners := slices.Sorted(slices.Values(routerPorts))
	if slices.Equal(learners, v.learners) {
		return
	}
	v.learners = learners
	close(v.changed)
	v.changed = make(chan struct{})
}
