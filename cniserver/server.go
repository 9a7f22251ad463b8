// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/announce"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/attach"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/conflicts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/filter"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/hooks"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/hostaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/ipv6"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leasewatch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/links"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/portlimit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/portsync"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/problems"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/static"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/guest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/store"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/vfio"
)

// stopTimeout is how long the calls that are under way may take when the server stops.
const stopTimeout = 20 * time.Second

// Server answers the CNI shim's calls, and keeps the node's attachments in order between them.
type Server struct {
	cfg          Config
	log          *slog.Logger
	missing      []string // capabilities
	stateLock    *os.File
	metrics      serverMetrics
	serving      atomic.Bool // calls are accepted
	dependencies *dependency.List
	frames       *framebudget.Budget
	bugs         *panicReporter

	// These components work on the node's kernel and Open vSwitch.
	vswitch    *vswitch.Switch
	handoffs   *vfio.Handoffs
	devices    *podif.Devices
	interfaces *podif.Interfaces
	filters    *filter.Filters
	portLimit  *portlimit.Gate

	attachments *state.Store
	// ports combines each attachment's record with its lease.
	ports      state.Ports
	reconciler *reconcile.Reconciler
	pods       *podapi.Writer
	links      links.Opener
	prober     *probe.Prober
	// keeper holds the DHCPv4 leases, and keeper6 the DHCPv6 leases.
	keeper, keeper6 *dhcp.Keeper
	leases          *leases.Manager
	updater         *leases.Updater
	lifetimes       *leases.Lifetimes
	declines        *conflicts.History
	leaseWatch      *leasewatch.Inspector
	syncer          *portsync.Syncer
	static          *static.Steps
	guests          *guest.Tracker
	ipv6            *ipv6.Tracker
	announcer       *announce.Announcer
	problems        *problems.Monitor
	attacher        *attach.Attacher

	// hooks is all that the core knows of the observers, besides the names of the disabled ones.
	hooks    *hooks.Observers
	disabled observer.Set
}

// New returns a Server with the node's records. It creates StateDir, and locks it until Run ends.
func New(cfg Config) (*Server, error) {
	if err := cfg.check(); err != nil {
		return nil, err
	}
	lock, err := store.Lock(cfg.StateDir)
	if err != nil {
		return nil, err
	}
	s := &Server{cfg: cfg, stateLock: lock}
	if err := s.assemble(); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return s, nil
}

// assemble creates the components for the node on which the daemon runs. The simulations take the same steps with another datapath.
func (s *Server) assemble() error {
	if err := s.openNode(); err != nil {
		return err
	}
	if err := s.createCore(s.kernelDatapath()); err != nil {
		return err
	}
	s.createObservers(s.observedKernel())
	return s.register()
}

// Run serves calls until ctx ends. It then gives the calls that are under way some time to finish,
// and after that ends and undoes them. It returns when everything that it has started has ended.
func (s *Server) Run(ctx context.Context) error {
	defer s.stateLock.Close()
	defer s.attacher.Close()
	ctx = s.newContext(ctx)
	if err := s.handoffs.Recover(ctx); err != nil {
		// The next hand-off of a device between vfio-pci and its NIC driver repeats the recovery. Pods without such a
		// device don't depend on it.
		s.log.Error("can't undo an interrupted hand-off of a device; the next hand-off will retry", "err", err)
	}
	s.guests.ResumeAll()
	listener, err := s.listen()
	if err != nil {
		return err
	}
	// CNI calls continue after ctx has ended, and the database sessions that they need end only after the calls.
	sessions, endSessions := context.WithCancel(context.WithoutCancel(ctx))
	defer endSessions()
	calls, endCalls := context.WithCancel(sessions)
	defer endCalls()
	g, ctx := errgroup.WithContext(ctx)
	startForCalls := func(all []work) {
		for _, run := range all {
			g.Go(func() error {
				if err := run(sessions); sessions.Err() == nil {
					return err
				}
				return nil
			})
		}
	}
	startForCalls(s.workOnNode())
	recoverErr := s.attacher.RecoverRecords(ctx)
	if recoverErr != nil && ctx.Err() == nil { // a daemon that is being stopped has not failed
		s.log.Warn("can't restore lost records of attachments; will retry", "err", recoverErr)
	}
	s.disableNodeEndIPStacks()
	s.attacher.FindHiddenNetns()
	g.Go(func() error {
		s.attacher.ReportHiddenNetns(ctx)
		return nil
	})
	startForCalls([]work{s.attachments.SyncLater, s.handoffs.SyncLater})
	startForCalls(s.workForCalls())
	g.Go(func() error { return s.ipv6.Run(ctx) })
	for _, run := range s.workOnAttachments() {
		g.Go(func() error { return run(ctx) })
	}
	server := s.httpServer(calls, ctx)
	s.serving.Store(true)
	defer s.serving.Store(false)
	g.Go(func() error {
		if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			return err
		}
		return nil
	})
	g.Go(func() error {
		defer endSessions()
		<-ctx.Done()
		hurry := time.AfterFunc(stopTimeout, endCalls)
		defer hurry.Stop()
		stop, cancel := context.WithTimeout(sessions, stopTimeout+state.UndoTimeout+time.Second)
		defer cancel()
		return errors.Join(ctx.Err(), server.Shutdown(stop))
	})
	s.log.Info("serving CNI calls", "socket", s.cfg.Socket, "node", s.cfg.NodeName, "attachments", len(s.attachments.All()))
	if len(s.disabled) > 0 {
		s.log.Info("some observers are turned off", "observers", s.disabled.String())
	}
	return g.Wait()
}

// newContext returns the context for all of the daemon's work.
func (s *Server) newContext(ctx context.Context) context.Context {
	ctx = framebudget.NewContext(ctx, s.frames)
	ctx = dependency.NewContext(ctx, s.dependencies)
	return panics.NewContext(ctx, s.attachments.Panics)
}

// work runs in the background until its context ends.
type work = func(context.Context) error

// workOnNode returns the work that follows Open vSwitch and ovn-controller. It starts first, since the recovery of records needs it.
func (s *Server) workOnNode() []work {
	all := []work{
		s.vswitch.Run, s.portLimit.Run, s.portLimit.WatchBacklog,
		s.follow(dependency.VSwitchd, s.checkVSwitchd),
		s.follow(dependency.OVNController, s.checkOVNController),
		s.follow(dependency.Chassis, s.checkChassis),
	}
	if publish := s.cfg.PublishNodeAddresses; publish != nil {
		all = append(all, hostaddr.Publisher{Node: s.cfg.NodeName, Switch: s.vswitch, Publish: publish, Log: s.log}.Run)
	}
	return all
}

// workForCalls returns the work that CNI calls need, and that therefore ends only after the last of them.
func (s *Server) workForCalls() []work {
	all := []work{s.bugs.run, s.keeper.Run, s.keeper6.Run, s.guests.Run}
	return append(all, s.hooks.WorkForCalls...)
}

// workOnAttachments returns the work that follows and repairs the attachments between their calls.
func (s *Server) workOnAttachments() []work {
	followPods := func(ctx context.Context) error { return s.cfg.Pods.FollowPods(ctx, s.cfg.NodeName, s.onPodUpdate) }
	all := []work{s.attacher.RunRetries, s.attacher.RecheckMACs, s.reconciler.Run, s.lifetimes.SaveRoutesAtStop, followPods}
	return append(all, s.hooks.Work...)
}

// onPodUpdate passes a pod's new state to the components that follow it.
func (s *Server) onPodUpdate(pod *corev1.Pod) {
	bug := s.attachments.Panics.Do("update", "Pod "+pod.Namespace+"/"+pod.Name, func() {
		s.attacher.OnPodUpdate(pod)
		s.problems.OnPodUpdate(pod)
		for _, updated := range s.hooks.PodUpdated {
			updated(pod)
		}
		s.reconciler.OnPodUpdate(pod)
		s.guests.OnPodUpdate(pod)
	})
	if bug == nil {
		return
	}
	for _, a := range s.attachments.OfPod(pod) {
		s.bugs.report(a, bug)
		if a.IsVM() {
			s.reconciler.Schedule(attach.CheckGuestPod, a.Key(), 0) // The guest's port may have missed this update.
		}
	}
}
