// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"context"
	"errors"
	"log/slog"

	coordinationv1 "k8s.io/api/coordination/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// AnnotatedReporter is an optional interface of a Source. The controller calls it instead of Report. Node daemons and
// the status command take the facts of a problem from the annotations of its Event. Without them, they have to find
// the facts in the message.
type AnnotatedReporter interface {
	// AnnotatedReport is like Report. annotations holds the annotations for the Event of each reason that has any.
	AnnotatedReport(ctx context.Context, kind, namespace, name string, problems map[string]string, annotations map[string]map[string]string) error
}

// ServedRecorder is an optional interface of a Source that writes conditions. Without it, the Source can't tell a
// policy or QoS without problems from one that applies to none of this controller's networks.
type ServedRecorder interface {
	// SetServed records whether a policy or QoS applies to a network of this controller. If it returns true, and
	// the object is served, the controller reports on the object again.
	SetServed(kind, namespace, name string, served bool) (changed bool)
}

// AdoptionStore is an optional interface of a Source. It keeps a Lease for each address that a guest has adopted, in a
// place that all zones share and that tenants can't write. Without it, no address is adopted. The controller calls it
// only once a static range is open to adoption. The Leases that it passes have no namespace, and errors are those of
// the Kubernetes API.
type AdoptionStore interface {
	// WatchAdoptions follows the Leases with the label ovn-dhcp-ipam/adopted-address=true until ctx ends. It calls changed
	// for each existing Lease, then synced once, then changed for each change. lease is nil after a deletion. It must not
	// report a new Lease before one that was created earlier, unless it reads both in one list. It calls the
	// functions one at a time. After an error, the controller calls it again.
	WatchAdoptions(ctx context.Context, changed func(name string, lease *coordinationv1.Lease), synced func()) error
	// CreateAdoption fails with AlreadyExists if there is a Lease of that name.
	CreateAdoption(ctx context.Context, lease *coordinationv1.Lease) error
	// UpdateAdoption fails with Conflict or NotFound unless the stored Lease has the same resourceVersion.
	UpdateAdoption(ctx context.Context, lease *coordinationv1.Lease) error
	// DeleteAdoption fails like UpdateAdoption.
	DeleteAdoption(ctx context.Context, lease *coordinationv1.Lease) error
}

// GrantStatusWriter is an optional interface of a Source. Without it, NetworkGrants work and their problems are reported,
// but they get no status.
type GrantStatusWriter interface {
	// SetGrantStatuses replaces the statuses that NetworkGrants should have. A grant that the map lacks keeps its status.
	// Each status has one condition, without a time. The controllers of all zones make the same calls, so only one of
	// their sources should write. It must return quickly.
	SetGrantStatuses(statuses map[types.UID]v1alpha1.NetworkGrantStatus)
}

// FullSource is a Source with its optional interfaces, except GrantStatusWriter. A wrapper that embeds FullSource instead of
// Source keeps them. Later releases may add interfaces to it.
type FullSource interface {
	Source
	AnnotatedReporter
	ServedRecorder
	AdoptionStore
}

// sourceFeature returns the implementation of an unexported interface of this module's sources, or nil. A wrapper can't
// embed such an interface, so the source inside it is asked as well. T must not replace a method that the wrapper may have
// overridden.
func sourceFeature[T any](cfg Config) T {
	feature, ok := cfg.Source.(T)
	if !ok {
		feature, _ = cfg.Unwrapped.(T)
	}
	return feature
}

// Recomputer is an optional interface of a Database. Without it, the controller doesn't repair ports that receive
// no broadcasts.
type Recomputer interface {
	// Recompute is like nbdb.Session.Recompute.
	Recompute(ctx context.Context, key string) error
}

// DHCPRelayChecker is an optional interface of a Database. Without it, the controller assumes that OVN can relay
// DHCP, which layer2 networks need.
type DHCPRelayChecker interface {
	// HasDHCPRelay is like nbdb.Session.HasDHCPRelay.
	HasDHCPRelay() bool
}

var (
	_ Recomputer       = (*nbdb.Session)(nil)
	_ DHCPRelayChecker = (*nbdb.Session)(nil)
)

// resolveSource returns a source with a fallback for each optional interface that it lacks, and logs those.
func resolveSource(source Source, log *slog.Logger) FullSource {
	if full, ok := source.(FullSource); ok {
		return full
	}
	var missing []string
	reporter, ok := source.(AnnotatedReporter)
	if !ok {
		reporter = fallbackSource{source}
		missing = append(missing, "AnnotatedReporter")
	}
	recorder, ok := source.(ServedRecorder)
	if !ok {
		recorder = fallbackSource{source}
		missing = append(missing, "ServedRecorder")
	}
	store, ok := source.(AdoptionStore)
	if !ok {
		store = fallbackSource{source}
		missing = append(missing, "AdoptionStore")
	}
	log.Info("the source of objects lacks optional interfaces; using fallbacks", "missing", missing)
	return struct {
		Source
		AnnotatedReporter
		ServedRecorder
		AdoptionStore
	}{source, reporter, recorder, store}
}

// fallbackSource provides the optional methods of a Source, as far as the required ones allow.
type fallbackSource struct{ source Source }

// AnnotatedReport reports the problems without their annotations.
func (f fallbackSource) AnnotatedReport(ctx context.Context, kind, namespace, name string, problems map[string]string, _ map[string]map[string]string) error {
	return f.source.Report(ctx, kind, namespace, name, problems)
}

// SetServed records nothing.
func (fallbackSource) SetServed(_, _, _ string, _ bool) bool { return false }

var errNoAdoptionStore = errors.New("the controller's source of objects is no AdoptionStore")

// WatchAdoptions finds no records, so that VMs start without adopted addresses.
func (fallbackSource) WatchAdoptions(ctx context.Context, _ func(string, *coordinationv1.Lease), synced func()) error {
	synced()
	<-ctx.Done()
	return ctx.Err()
}

// CreateAdoption fails.
func (fallbackSource) CreateAdoption(context.Context, *coordinationv1.Lease) error {
	return errNoAdoptionStore
}

// UpdateAdoption fails.
func (fallbackSource) UpdateAdoption(context.Context, *coordinationv1.Lease) error {
	return errNoAdoptionStore
}

// DeleteAdoption fails.
func (fallbackSource) DeleteAdoption(context.Context, *coordinationv1.Lease) error {
	return errNoAdoptionStore
}

// databaseFeatures is what a Database offers through its optional interfaces.
type databaseFeatures struct {
	recomputer                   Recomputer          // nil if the database can't recompute
	northd                       northdVersionReader // nil if the database can't tell the version
	hasDHCPRelay, hasSwitchPeers bool
}

// resolveDatabase finds out what the database of one session offers.
func resolveDatabase(db Database) databaseFeatures {
	recomputer, _ := db.(Recomputer)
	northd, _ := db.(northdVersionReader)
	checker, ok := db.(DHCPRelayChecker)
	features := databaseFeatures{recomputer: recomputer, northd: northd, hasDHCPRelay: !ok || checker.HasDHCPRelay()}
	peers, ok := db.(interface{ HasSwitchPeers() bool })
	features.hasSwitchPeers = !ok || peers.HasSwitchPeers()
	return features
}

// logMissingInterfaces logs the optional interfaces that a Database lacks.
func logMissingInterfaces(db Database, log *slog.Logger) {
	var missing []string
	if _, ok := db.(Recomputer); !ok {
		missing = append(missing, "Recomputer")
	}
	if _, ok := db.(DHCPRelayChecker); !ok {
		missing = append(missing, "DHCPRelayChecker")
	}
	if len(missing) > 0 {
		log.Info("the northbound database lacks optional interfaces; using fallbacks", "missing", missing)
	}
}

// northdVersionReader is an optional interface of a Database.
type northdVersionReader interface {
	// NorthdVersion is like nbdb.Session.NorthdVersion.
	NorthdVersion(context.Context) (string, error)
}

var _ northdVersionReader = (*nbdb.Session)(nil)

// readNorthdVersion stores the version of ovn-northd at the start of a session. Only the series matters, and a new one
// converts the database, which ends the session.
func (l *loop) readNorthdVersion(ctx context.Context) error {
	reader := l.features.northd
	if reader == nil {
		return nil
	}
	version, err := reader.NorthdVersion(ctx)
	if err != nil {
		return err
	}
	l.state.SetNorthdVersion(version)
	return nil
}
