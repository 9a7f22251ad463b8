// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/acllog"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/staticrange"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/sbdb"
)

// DefaultPluginType is the CNI plugin of OVN-Kubernetes.
const DefaultPluginType = derive.DefaultPluginType // "ovn-k8s-cni-overlay"

// DefaultACLLoggingRateLimit is the default of Config.ACLLoggingRateLimit, as in OVN-Kubernetes.
const DefaultACLLoggingRateLimit = acllog.DefaultRate // 20

// Source provides the objects: from Kubernetes, a directory, or the embedding program. All other
// methods are called concurrently with Run. It should also implement the optional interfaces of [FullSource].
// [New] logs those that it lacks.
type Source interface {
	// Run reads the source until ctx ends. It calls changed for each existing object, then synced
	// once, then changed for each object that is created, changed or deleted. kind is "Pod",
	// "NetworkAttachmentDefinition", "MultiNetworkPolicy", "NetworkQoS", "Namespace", "Node", "NetworkGrant" or
	// "ClusterUserDefinedNetwork"; the last four have no namespace. The last is needed only for the
	// static ranges in its annotation. The other methods must return the new state of an object before
	// changed is called for it.
	Run(ctx context.Context, changed func(kind, namespace, name string), synced func()) error
	// Pod returns a pod, or nil if there is none. The caller doesn't modify it.
	Pod(namespace, name string) *corev1.Pod
	// Node returns a node, or nil if there is none. The caller doesn't modify it.
	Node(name string) *corev1.Node
	// Object returns an object of any kind, or nil if there is none. The caller doesn't modify it.
	Object(kind, namespace, name string) *unstructured.Unstructured
	// Report replaces the problems of an object, which are messages by reason. An empty map clears
	// them. It is called when they change, when a policy or QoS changes, once for each object after
	// a start, and again after an error. It must return quickly.
	Report(ctx context.Context, kind, namespace, name string, problems map[string]string) error
}

// Database is a northbound database, with methods as nbdb.Session has them. An nbdb.Fake is one.
// Its optional interfaces are [Recomputer] and [DHCPRelayChecker].
type Database interface {
	Keys() []string
	Rows(key string, want nbdb.Rows) nbdb.Rows
	Apply(ctx context.Context, changes ...nbdb.Change) error
	Watch(changed func(key string))
}

// Config configures a Controller.
type Config struct {
	Source Source
	// Unwrapped is the source that Source wraps, if it is one of this module's. These have features for which
	// [FullSource] has no method, so a wrapper can't pass them on. Objects and reports still go through Source.
	// informersource.Configure sets it, and a program that then wraps or replaces Source leaves it as it is.
	Unwrapped Source
	// NB is the endpoint of OVN's northbound database: "unix:/path", "tcp:host:port",
	// "ssl:host:port", or a comma-separated list of these. Of a list, the controller
	// uses the cluster's leader.
	NB string
	// NBClient takes the place of NB in a program that has a libovsdb client of the northbound
	// database already: see package nbdb/hostclient.
	NBClient nbdb.HostClient
	// Database takes the place of NB, in tests. There can't be a Leader then.
	Database Database
	// SB is the endpoint of OVN's southbound database, in the same form. If it is empty, no
	// addresses are learned from OVN, and the northbound database says which ports are bound.
	SB string
	// Learn says how to learn the addresses of virtual machines if the NAD doesn't: "off", "auto"
	// or "all". Empty means "auto".
	Learn string
	// StaticRanges are the addresses that namespaces may take without a lease, in the YAML or JSON of the
	// flag --static-ranges (docs/reference/grants.md#ranges-without-a-networkgrant). Only a cluster administrator may have a say in them.
	// An invalid item is logged, and grants nothing.
	StaticRanges string
	// AnnotatePod writes learned addresses, former addresses, grants and the state of migrations into the
	// annotations of pods. It must be set if SB or StaticRanges is.
	AnnotatePod AnnotatePod
	// AnnotationKey is the pod annotation from which ports are made. It must be that of the node daemons.
	AnnotationKey podnet.AnnotationKey
	// PrivateKey, Certificate and CACert are PEM files. An ssl endpoint needs all three. Each new
	// session with a database reads them again, and so uses renewed ones.
	PrivateKey, Certificate, CACert string
	// PluginType is the CNI plugin whose NADs are served; empty means DefaultPluginType. With any
	// other plugin, the external_ids by which OVN-Kubernetes recognizes its networks get another
	// prefix. Otherwise OVN-Kubernetes would remove the rows.
	// The default type also serves NADs of the type "ovn-dhcp".
	PluginType string
	// Zone is the zone of the northbound database NB, if each zone has its own. Only pods on the
	// zone's nodes get ports. It is empty if there are no zones. A node is in the zone that its
	// annotation k8s.ovn.org/zone-name names, or else in "global" and in the zone of its own name.
	// While the zone has no node, the controller changes no existing rows and is not ready.
	Zone string
	// Leader names this run of this process if several processes take turns. No other process or
	// earlier run may have the same name. Call Run when the process has been elected. Run writes
	// nothing once another leader's Run has begun: each transaction depends on a row that names the
	// leader. Leader is empty if there is only one process.
	Leader string
	// Elected asks the election whether Leader leads at this moment. An answer from memory is not
	// enough, since the process may have been suspended. It is called before the first transaction.
	// It must be set if Leader is, and only then.
	Elected func(ctx context.Context) (bool, error)
	// ACLLoggingRateLimit is how many lines per second one ACL of a policy may log on one node, if the policy's
	// namespace has the annotation k8s.ovn.org/acl-logging. 0 means DefaultACLLoggingRateLimit.
	ACLLoggingRateLimit int
	// Socket is the unix socket on which a running controller answers why a pod has no address
	// (internal/daemonapi/tracesocket). A name that begins with @ is abstract (unix(7)). Only root and the process's
	// own user get answers. Empty means no socket.
	Socket string
	// Metrics is where the controller registers its metrics; nil for nowhere.
	Metrics prometheus.Registerer
	// Log must be set.
	Log *slog.Logger
}

// ErrSuperseded is what Run returns when another process leads. The election may
// not have reported that yet.
var ErrSuperseded = nbdb.ErrSuperseded

// Controller keeps the rows for the objects of a Source.
type Controller struct {
	cfg     Config
	nb      *nbdb.Client // nil if there is a Database
	sb      *sbdb.View   // nil if it is not watched
	pending *pending
	loop    *loop
	running atomic.Bool
}

// New checks cfg, including its files. It doesn't read the source or
// connect to a database; Run does.
func New(cfg Config) (*Controller, error) {
	switch {
	case cfg.Source == nil || cfg.Log == nil:
		return nil, errors.New("controller: Source and Log must be set")
	case cfg.Database != nil && (cfg.NB != "" || cfg.Leader != ""):
		return nil, errors.New("controller: NB and Leader must be empty if Database is set")
	case cfg.NBClient != nil && (cfg.NB != "" || cfg.Database != nil):
		return nil, errors.New("controller: NB and Database must be empty if NBClient is set")
	case (cfg.Leader == "") != (cfg.Elected == nil):
		return nil, errors.New("controller: Leader and Elected must be set together")
	case cfg.Learn != "" && !podnet.ValidLearn(cfg.Learn):
		return nil, fmt.Errorf("controller: Learn: %q is not off, auto or all", cfg.Learn)
	case cfg.SB == "" && cfg.Learn == podnet.LearnAll:
		return nil, errors.New("controller: Learn: \"all\" needs the southbound database, SB")
	case cfg.SB != "" && cfg.AnnotatePod == nil:
		return nil, errors.New("controller: AnnotatePod must be set if SB is")
	case cfg.ACLLoggingRateLimit < 0 || cfg.ACLLoggingRateLimit > acllog.MaxRate:
		return nil, fmt.Errorf("controller: ACLLoggingRateLimit: %d is not between 1 and %d", cfg.ACLLoggingRateLimit, acllog.MaxRate)
	case cfg.StaticRanges != "" && cfg.AnnotatePod == nil:
		return nil, errors.New("controller: AnnotatePod must be set if StaticRanges is")
	}
	if _, err := staticrange.ParseFlag(cfg.StaticRanges); err != nil {
		return nil, fmt.Errorf("controller: StaticRanges: %w", err)
	}
	if err := cfg.AnnotationKey.Validate(); err != nil {
		return nil, fmt.Errorf("controller: AnnotationKey: %w", err)
	}
	cfg.PluginType = cmp.Or(cfg.PluginType, DefaultPluginType)
	server := nbdb.Server{Endpoint: cfg.NB, Metrics: cfg.Metrics, Log: cfg.Log}
	server.PrivateKey, server.Certificate, server.CACert = cfg.PrivateKey, cfg.Certificate, cfg.CACert
	p := newPending()
	c := &Controller{cfg: cfg, pending: p, loop: newLoop(cfg, p)}
	northbound := nbdb.Config{Server: server, Fence: cfg.fence(), Host: cfg.NBClient, Topology: podnet.TopologyLocalnet}
	var err error
	if cfg.SB != "" {
		server.Endpoint = cfg.SB
		c.sb, err = sbdb.New(sbdb.Config{Server: server, PortKey: nbrows.PluginKey, PortValue: cfg.PluginType})
		if err != nil {
			return nil, fmt.Errorf("controller: %w", err)
		}
		c.loop.learning.sb = c.sb
		c.loop.followChassis(c.sb)
		northbound.Southbound = c.sb
	}
	if both, ok := cfg.Database.(databasePair); ok && cfg.SB == "" {
		c.loop.learning.sb = both
		both.WatchMACBindings(p.addObserved)
	}
	if cfg.Database == nil {
		if c.nb, err = nbdb.New(northbound); err != nil {
			return nil, fmt.Errorf("controller: %w", err)
		}
	}
	if cfg.Database != nil {
		logMissingInterfaces(cfg.Database, cfg.Log)
	}
	if err := c.register(cfg.Metrics); err != nil {
		return nil, fmt.Errorf("controller: %w", err)
	}
	return c, nil
}

// fence returns a fence for each plugin type and zone that can share a
// database; nil without a Leader.
func (cfg Config) fence() *nbdb.Fence {
	if cfg.Leader == "" {
		return nil
	}
	return &nbdb.Fence{Name: cfg.PluginType + ":" + cfg.Zone, Leader: cfg.Leader, Elected: cfg.Elected}
}

// Ready returns an error while Run is active but doesn't keep OVN in step: not everything was looked at yet, a change has long
// been waiting, the zone has no node, or something fails that the controller depends on, such as the API, a database or ovn-northd.
// A restart rarely repairs these, so the error is not for a liveness probe. A process that waits for its election is ready.
func (c *Controller) Ready() error {
	if !c.running.Load() {
		return nil
	}
	if err := c.loop.dependencies.Readiness().Err(); err != nil {
		return err
	}
	if err := c.loop.checkInStep(stuckLag); err != nil {
		return fmt.Errorf("OVN's northbound database is not kept up to date: %w", err)
	}
	return nil
}

// Run keeps the rows in step until ctx ends, the source fails, or another process leads. It returns
// the reason, which is ErrSuperseded in the last case. It must be called only once.
func (c *Controller) Run(ctx context.Context) error {
	c.running.Store(true)
	defer c.running.Store(false)
	g, ctx := errgroup.WithContext(dependency.NewContext(ctx, c.loop.dependencies))
	g.Go(func() error {
		err := c.cfg.Source.Run(ctx, c.pending.addObject, c.pending.setSynced)
		return cmp.Or(err, ctx.Err(), errors.New("controller: the source has ended"))
	})
	g.Go(func() error {
		if c.cfg.Database != nil {
			return c.reconcile(ctx, c.cfg.Database)
		}
		return c.nb.Run(ctx, func(ctx context.Context, s *nbdb.Session) error { return c.reconcile(ctx, s) })
	})
	g.Go(func() error { return c.loop.prepare(ctx) })
	g.Go(func() error { return c.loop.learning.tasks.run(ctx) })
	g.Go(func() error { return c.loop.watchAdoptions(ctx) })
	g.Go(func() error { return c.loop.runLeaseStore(ctx) })
	g.Go(func() error { return c.serveQuestions(ctx) })
	if c.sb != nil {
		g.Go(func() error {
			return c.sb.Run(ctx, c.pending.addAll, func(ids map[string]string) { c.pending.addOwner(ids[nbdb.OwnerKey]) }, c.pending.addObserved)
		})
	}
	return g.Wait()
}

func (c *Controller) reconcile(ctx context.Context, db Database) error {
	db.Watch(c.pending.addOwner)
	return c.loop.run(ctx, db)
}
