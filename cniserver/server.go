// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/hostaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leasewatch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/portlimit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/diag"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/drops"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/scheduling"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/starts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/wire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/metrics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/store"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/vfio"
)

// These constants limit the size, duration and concurrency of CNI calls.
const (
	maxRequest      = 4 << 20          // bytes of a request
	maxHeader       = 16 << 10         // bytes of its header
	undoStepTimeout = 5 * time.Second  // for one undo step, so that the others have their time
	delTimeout      = 20 * time.Second // for one DEL, less than the plugin waits
	gcTimeout       = 90 * time.Second // for all of a GC
	addsAtOnce      = 64               // ADDs at the same time, of each namespace on each network
	busyAdds        = 8                // ADDs in progress beyond which the node counts as busy
	receiveTimeout  = 10 * time.Second // for a request to arrive
	stopTimeout     = 20 * time.Second // for calls under way when the server stops
)

// Config is what a Server needs. All fields but AnnotationKey, ExternalDHCP, Probe, Learn, Representors,
// MaxFrameRate, Allotted, Sysfs, Proc, AllowBorrowingManagedVFs, PluginDir, MaxPorts, OVNRunDir, TrunkNamespaces,
// UpdateNetworkStatus, PublishNodeAddresses, FollowNodes, GetNAD, NodeEvent, NodeResources, NoSiteProbes and Metrics are required.
type Config struct {
	// Socket is the path of the Unix socket to listen on. Its directory is created if need be, for root only.
	Socket string
	// StateDir is the directory for the server's records.
	StateDir string
	// NodeName is the node's name in the API.
	NodeName string
	// ClusterID identifies the cluster. MAC addresses derive from it.
	ClusterID string
	// PluginType is the "type" of the network configurations that the server accepts.
	// OVN-Kubernetes' type also serves NADs of the type "ovn-dhcp".
	PluginType string
	// AnnotationKey is the pod annotation that the server writes. It must be the controller's.
	AnnotationKey podnet.AnnotationKey
	// OVSDB is the endpoint of the node's Open_vSwitch database.
	OVSDB string
	// MaxPorts is how many ports the node may have on one VLAN of a bridge. 0 stands for the limit
	// of the node's OVN, and -1 for no limit.
	MaxPorts int
	// OVNRunDir is the directory of ovn-controller's control socket. If it is empty, the server looks near the socket
	// of OVSDB.
	OVNRunDir string
	// AddTimeout bounds an ADD. InstallTimeout bounds each wait for OVN within it, as for a new port.
	AddTimeout, InstallTimeout time.Duration
	// ExternalDHCP is the path of the CNI dhcp plugin, which then gets the leases, and whose daemon
	// keeps them. If it is empty, the server uses its own DHCP client.
	ExternalDHCP string
	// Probe makes the server's own DHCP client ask by ARP whether a pod's address is free before
	// the pod uses it: see dhcp.Config.
	Probe bool
	// MaxFrameRate caps the frames a second that the server sends to each physical network. It is
	// at least 5, or 0 to limit only retransmissions.
	MaxFrameRate int
	// Learn says how the addresses of virtual machines are learned on networks whose configuration doesn't say that. It
	// is one of podnet's Learn constants, or empty for LearnAuto.
	Learn string
	// Representors holds the names of representors on the node, by the PCI address of the virtual function. It is for
	// NICs that don't report them.
	Representors map[string]string
	// Allotted reports whether a pod was given the device at a PCI address: a configuration can name any device of the
	// node. If it is nil, every configuration is trusted. See also ErrOwnerUnchecked.
	Allotted func(ctx context.Context, namespace, pod, pci string) (bool, error)
	// Sysfs is where the node's sysfs is mounted, and Proc a procfs with all of the node's processes. The defaults are
	// /sys and /proc.
	Sysfs, Proc string
	// AllowBorrowingManagedVFs lets the server borrow a virtual function for a network whose ipam.borrowVF is "always",
	// even if the SR-IOV Network Operator manages the function or might do so. The operator may then drain the node.
	AllowBorrowingManagedVFs bool
	// UpdateNetworkStatus makes the server keep the addresses of its attachments current in Multus' pod annotation
	// k8s.v1.cni.cncf.io/network-status. The client behind Pods must then be allowed to write that annotation.
	UpdateNetworkStatus bool
	// PluginDir is where the container runtime looks for CNI plugins. If the plugin is missing there, the server
	// reports that to the trace command. If PluginDir is empty, the server doesn't check.
	PluginDir string
	Pods      Pods
	// PublishNodeAddresses keeps the annotation ovn-dhcp-ipam/node-addresses of a Node at a value until ctx ends. The
	// controllers give no pod the addresses in it. If it is nil, they know only those that the Node names otherwise.
	PublishNodeAddresses func(ctx context.Context, node, value string)
	// FollowNodes calls changed for each Node, then synced, and then changed for each change until ctx ends. node is nil if it
	// was deleted. Only audit mode needs it, and no port enters that mode if it is nil.
	FollowNodes func(ctx context.Context, changed func(name string, node *corev1.Node), synced func()) error
	// GetNAD reads a NetworkAttachmentDefinition, and returns the API server's errors. If it is nil, no VM can have a trunk,
	// and each configuration needs netAttachDefName.
	GetNAD func(ctx context.Context, namespace, name string) (*unstructured.Unstructured, error)
	// TrunkNamespaces are the namespaces whose NADs a VM's trunk may name besides those of its own. "*" stands for all.
	TrunkNamespaces []string
	// NodeEvent creates an Event on a Node. If it is nil, the Event about a segment is put on one of the pods there.
	NodeEvent func(ctx context.Context, node, eventType, reason, message string) error
	// NodeResources lets the node offer the extended resources that NADs name. If it is nil, the node offers none.
	NodeResources NodeResources
	// NoSiteProbes keeps the server from measuring whether the site answers its workloads, except for the trace command.
	NoSiteProbes bool
	// Metrics is where the server's metrics are registered. If it is nil, they are not registered.
	Metrics prometheus.Registerer
	Log     *slog.Logger
}

func (c Config) check() error {
	for name, value := range map[string]string{
		"Socket": c.Socket, "StateDir": c.StateDir, "NodeName": c.NodeName, "ClusterID": c.ClusterID, "PluginType": c.PluginType, "OVSDB": c.OVSDB,
	} {
		if value == "" {
			return fmt.Errorf("CNI server: %s is not set", name)
		}
	}
	if err := c.AnnotationKey.Validate(); err != nil {
		return fmt.Errorf("CNI server: AnnotationKey: %w", err)
	}
	if err := trunk.SharedNamespaces(c.TrunkNamespaces).Validate(); err != nil {
		return fmt.Errorf("CNI server: TrunkNamespaces: %w", err)
	}
	if c.Learn != "" && !podnet.ValidLearn(c.Learn) {
		return fmt.Errorf("CNI server: Learn: %q is not off, auto or all", c.Learn)
	}
	if c.MaxPorts < -1 {
		return fmt.Errorf("CNI server: MaxPorts: %d must be -1 or more", c.MaxPorts)
	}
	if c.InstallTimeout <= 0 || c.AddTimeout <= c.InstallTimeout {
		return fmt.Errorf("CNI server: AddTimeout %v must be greater than InstallTimeout %v, and both greater than 0", c.AddTimeout, c.InstallTimeout)
	}
	return nil
}

// Server answers the CNI shim's calls. Its attacher runs the steps of an ADD and a DEL.
type Server struct {
	cfg       Config
	missing   []string // capabilities
	stateLock *os.File
	metrics   serverMetrics
	serving   atomic.Bool // calls are accepted
	adds      *addQueues
	postponed wire.Postponed
	preparer  *addPreparer
	ports     *portlimit.Gate
	removals  *removalBarrier
	comparer  *attachmentChecker
	retries   *backgroundRetrier
	drops     *drops.Monitor
	evidence  *diag.Collector
	handoffs  *vfio.Handoffs
	frames    *framebudget.Budget
	// keeper holds the DHCPv4 leases, and keeper6 the DHCPv6 leases.
	keeper, keeper6 *dhcp.Keeper
	updater         *leases.Updater
	reconciler      *reconcile.Reconciler
	leaseWatch      *leasewatch.Inspector
	monitor         *attachmentMonitor
	bugs            *panicReporter
	starts          *starts.Tracker
	offerer         *scheduling.Offerer
	dependencies    *dependency.List
	// unconnected holds the keys of the attachments for which a GuestNotConnected Event was created.
	unconnected sync.Map
	// hiddenNetns holds the attachments whose network namespace was hidden when Run began.
	hiddenNetns []state.Attachment
	*attacher
}

// New returns a Server with the node's records. It creates StateDir, and locks it until Run ends.
func New(cfg Config) (*Server, error) {
	if err := cfg.check(); err != nil {
		return nil, err
	}
	vs, err := vswitch.New(cfg.OVSDB, cfg.NodeName, cfg.PluginType, cfg.Metrics, cfg.Log)
	if err != nil {
		return nil, err
	}
	dependencies, err := metrics.Dependencies(cfg.Metrics)
	if err != nil {
		return nil, err
	}
	lock, err := store.Lock(cfg.StateDir)
	if err != nil {
		return nil, err
	}
	s := &Server{
		cfg: cfg, missing: missingCapabilities(), stateLock: lock, metrics: newServerMetrics(), dependencies: dependencies,
		adds: &addQueues{limit: addsAtOnce, queues: map[string]*addQueue{}}, postponed: wire.PostponedAt(cfg.Socket),
	}
	s.attacher = &attacher{vswitch: vs, recent: new(diag.RecentAdds), times: s.metrics.steps, log: cfg.Log, onWaiting: s.recordWaitingAdd}
	err = s.createComponents()
	if err == nil {
		err = s.registerMetrics(cfg.Metrics)
	}
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return s, nil
}

// Run serves calls until ctx ends. It then gives the calls that are under way some time to finish,
// and after that ends and undoes them. It returns when everything that it has started has ended.
func (s *Server) Run(ctx context.Context) error {
	defer s.stateLock.Close()
	defer s.ovn.closing.Wait()
	ctx = framebudget.NewContext(ctx, s.frames)
	ctx = dependency.NewContext(ctx, s.dependencies)
	ctx = panics.NewContext(ctx, s.attachments.Panics)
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
	start := func(run func(context.Context) error) {
		g.Go(func() error {
			if err := run(sessions); sessions.Err() == nil {
				return err
			}
			return nil
		})
	}
	start(s.bugs.run)
	start(s.vswitch.Run)
	if publish := s.cfg.PublishNodeAddresses; publish != nil {
		start(hostaddr.Publisher{Node: s.cfg.NodeName, Switch: s.vswitch, Publish: publish, Log: s.log}.Run)
	}
	start(s.follow(dependency.VSwitchd, s.checkVSwitchd))
	start(s.follow(dependency.OVNController, s.checkOVNController))
	start(s.follow(dependency.Chassis, s.checkChassis))
	start(s.ports.Run)
	start(s.ports.WatchBacklog)
	recoverErr := s.retries.recordRecoverer.recoverRecords(ctx)
	if recoverErr != nil && ctx.Err() == nil { // a daemon that is being stopped has not failed
		s.log.Warn("can't restore lost records of attachments; will retry", "err", recoverErr)
	}
	s.disableNodeEndIPStacks()
	s.hiddenNetns = s.findHiddenNetns()
	g.Go(func() error {
		s.reportHiddenNetns(ctx)
		return nil
	})
	start(s.attachments.SyncLater)
	start(s.handoffs.SyncLater)
	start(s.keeper.Run)
	start(s.keeper6.Run)
	start(s.guests.Run)
	start(s.drops.Run)
	start(s.auditor.Run)
	g.Go(func() error { return s.retries.run(ctx) })
	g.Go(func() error { return s.recheckMACs(ctx) })
	g.Go(func() error { return s.reconciler.Run(ctx) })
	g.Go(func() error { return s.ipv6.Run(ctx) })
	g.Go(func() error { return s.site.Run(ctx) })
	if s.offerer != nil {
		g.Go(func() error { return s.offerer.Run(ctx) })
	}
	s.attachments.Survey(s.recordLease)
	g.Go(func() error { return s.starts.Run(ctx) })
	g.Go(func() error { return s.cfg.Pods.FollowPods(ctx, s.cfg.NodeName, s.onPodUpdate) })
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
	return g.Wait()
}

// onPodUpdate passes a pod's new state to the components that follow it.
func (s *Server) onPodUpdate(pod *corev1.Pod) {
	bug := s.attachments.Panics.Do("update", "Pod "+pod.Namespace+"/"+pod.Name, func() {
		s.ovn.rejections.onPodUpdate(pod, s.cfg.AnnotationKey)
		s.monitor.onPodUpdate(pod)
		s.site.OnPodUpdate(pod)
		s.reconciler.OnPodUpdate(pod)
		s.guests.OnPodUpdate(pod)
	})
	if bug == nil {
		return
	}
	for _, a := range s.attachments.OfPod(pod) {
		s.bugs.report(a, bug)
		if a.IsVM() {
			s.reconciler.Schedule(checkGuestPod, a.Key(), 0) // The guest's port may have missed this update.
		}
	}
}

// disableNodeEndIPStacks turns off the node's IP stack on the host-side interfaces of the pods that an older version has
// attached.
func (s *Server) disableNodeEndIPStacks() {
	s.attachments.Survey(func(a state.Attachment) {
		if a.State != state.Live {
			return
		}
		if err := podif.DisableNodeEndIPStack(a); err != nil {
			s.log.Warn("can't turn off the node's IP stack on the node's end of a pod's interface", "pod", a.Namespace+"/"+a.Pod, "ifname", a.IfName, "err", err)
		}
	})
}
