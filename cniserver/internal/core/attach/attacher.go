// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/semaphore"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/addplan"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/addqueue"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/announce"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/conflicts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/hooks"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/ipv6"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/links"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/portsync"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/static"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/guest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/wire"
)

// These constants limit the duration of CNI calls.
const (
	undoStepTimeout = 5 * time.Second  // for one undo step, so that the others have their time
	delTimeout      = 20 * time.Second // for one DEL, less than the plugin waits
	gcTimeout       = 90 * time.Second // for all of a GC
)

// Config is what an Attacher needs.
type Config struct {
	// PluginType, AddTimeout and InstallTimeout are those of cniserver.Config.
	PluginType                 string
	AddTimeout, InstallTimeout time.Duration
	// Postponed has the DELs that the shim or the daemon has saved for later.
	Postponed wire.Postponed

	Preparer    *addplan.Preparer
	Attachments *state.Store
	Pods        *podapi.Writer
	Interfaces  Interfaces
	Filters     Filters
	Switch      Switch
	Ports       PortLimit
	Syncer      *portsync.Syncer
	Leases      *leases.Manager
	Declines    *conflicts.History
	Waits       *conflicts.Waits
	MACChecker  *leases.MACChecker
	Static      *static.Steps
	Guests      *guest.Tracker
	IPv6        *ipv6.Tracker
	Announcer   *announce.Announcer
	Links       links.Opener
	// FollowNodes is that of cniserver.Config, and may be nil.
	FollowNodes func(ctx context.Context, changed func(name string, node *corev1.Node), synced func()) error
	// Reconciler must have the Attacher's Checks.
	Reconciler *reconcile.Reconciler
	// InterfaceFinder and RecordCopies are for the background work.
	InterfaceFinder InterfaceFinder
	RecordCopies    RecordCopies

	// OnConfirmation is called when the field Unconfirmed of an attachment's record has changed.
	OnConfirmation func(key string)

	Hooks *hooks.Add
	// StepTimes has the labels action and step.
	StepTimes *prometheus.HistogramVec
	Log       *slog.Logger
}

// Attacher runs the steps that attach a pod to a network, and undoes them. Each step is implemented by one of its
// components.
type Attacher struct {
	pluginType string
	addTimeout time.Duration
	missing    []string // capabilities
	postponed  wire.Postponed

	preparer    *addplan.Preparer
	attachments *state.Store
	pods        *podapi.Writer
	interfaces  Interfaces
	filters     Filters
	vswitch     Switch
	ports       PortLimit
	syncer      *portsync.Syncer
	leases      *leases.Manager
	declines    *conflicts.History
	waits       *conflicts.Waits
	macChecker  *leases.MACChecker
	static      *static.Steps
	guests      *guest.Tracker
	ipv6        *ipv6.Tracker
	announcer   *announce.Announcer
	links       links.Opener
	reconciler  *reconcile.Reconciler
	hooks       *hooks.Add
	times       *prometheus.HistogramVec // of the steps
	log         *slog.Logger

	onConfirmation func(key string)
	followNodes    func(ctx context.Context, changed func(name string, node *corev1.Node), synced func()) error

	adds      *addqueue.Queues
	removals  *removalBarrier
	ovn       *ovnWaiter
	entries   entryWatches
	hosts     conflicts.Hosts
	nodePorts state.Pacer
	closing   sync.WaitGroup // sockets that are being closed
	comparer  *attachmentChecker
	retries   *backgroundRetrier
	// hiddenNetns holds the attachments whose network namespace was hidden when the daemon started.
	hiddenNetns []state.Attachment
}

// New returns an Attacher. The caller must run its Checks, RunRetries and RecheckMACs, and call Close at the end.
func New(cfg Config) *Attacher {
	s := &Attacher{
		pluginType: cfg.PluginType, addTimeout: cfg.AddTimeout, missing: cfg.Preparer.MissingCapabilities, postponed: cfg.Postponed,
		preparer: cfg.Preparer, attachments: cfg.Attachments, pods: cfg.Pods, interfaces: cfg.Interfaces, filters: cfg.Filters,
		vswitch: cfg.Switch, ports: cfg.Ports, syncer: cfg.Syncer, leases: cfg.Leases, macChecker: cfg.MACChecker, static: cfg.Static,
		guests: cfg.Guests, ipv6: cfg.IPv6, announcer: cfg.Announcer, reconciler: cfg.Reconciler, hooks: cfg.Hooks, times: cfg.StepTimes, log: cfg.Log,
		adds: addqueue.New(), declines: cfg.Declines, waits: cfg.Waits, links: cfg.Links, followNodes: cfg.FollowNodes,
		nodePorts: state.Pacer{AtOnce: nodePortsAtOnce, LongestTurn: longestNodePortTurn}, onConfirmation: cfg.OnConfirmation,
	}
	s.removals = &removalBarrier{
		ovnVersion: s.ports.OVNVersion, removals: s.vswitch.Removals, ping: s.ports.PingOVNController,
		timeout: cfg.InstallTimeout / 4, turn: semaphore.NewWeighted(1),
	}
	s.ovn = &ovnWaiter{
		vswitch: s.vswitch, pods: s.pods.Reader, timeout: cfg.InstallTimeout, readFlows: s.vswitch.FlowsOfAddress,
		polls: state.Pacer{AtOnce: pollsAtOnce, LongestTurn: longestPollTurn}, isNodeBusy: s.adds.IsBusy,
	}
	s.comparer = &attachmentChecker{leases: s.leases, interfaces: s.interfaces, vswitch: s.vswitch, pods: s.pods, syncer: s.syncer, log: s.log}
	s.retries = &backgroundRetrier{
		attachments: s.attachments, postponed: s.postponed, leases: s.leases, interfaces: cfg.InterfaceFinder, reconciler: s.reconciler, log: s.log,
		recordRecoverer: &recordRecoverer{
			attachments: s.attachments, vswitch: cfg.RecordCopies, interfaces: cfg.InterfaceFinder, guests: s.guests, reconciler: s.reconciler, log: s.log,
		},
		undo:   func(ctx context.Context, a state.Attachment) error { return s.undo(ctx, a, s.steps(nil)) },
		remove: s.detachWithLockHeld,
	}
	return s
}

// RecoverRecords restores the lost records of attachments from their copies in Open vSwitch.
func (s *Attacher) RecoverRecords(ctx context.Context) error {
	return s.retries.recordRecoverer.recoverRecords(ctx)
}

// RunRetries looks for lost records, postponed DELs and the work of all checks, until ctx ends.
func (s *Attacher) RunRetries(ctx context.Context) error { return s.retries.run(ctx) }

// OnInterfaceGone undoes an attachment whose interface has disappeared without a DEL.
func (s *Attacher) OnInterfaceGone(ctx context.Context, key string) {
	s.retries.onInterfaceGone(ctx, key)
}

// OnPodUpdate tells the running ADDs of a pod about the controller's rejections.
func (s *Attacher) OnPodUpdate(pod *corev1.Pod) {
	s.entries.onPodUpdate(pod, s.pods.Annotation())
}

// WaitingAdds returns how many ADDs wait for their turn.
func (s *Attacher) WaitingAdds() int { return s.adds.WaitingCount() }

// Close waits until the sockets of all ADDs are closed.
func (s *Attacher) Close() { s.closing.Wait() }
