// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// startTimeout limits a start on a busy machine. A start normally takes about a second.
const startTimeout = 3 * time.Minute

// Options describe a lab. The zero value is a lab of one node.
type Options struct {
	// OVN is the folder with the OVN and OVS to run, as OVN25 returns it. "" means the one that
	// OVNEnv chooses, or else the system's.
	OVN string
	// FixedConntrack runs the ovs-vswitchd of OVN25 in place of the system's, whose userspace datapath may abort when
	// a packet meets an expired connection. It has no effect with another OVN than the system's.
	FixedConntrack bool
	// Nodes is the number of nodes, 1 to 100. 0 means 1.
	Nodes int
	// Layer3 adds the scopes and the route of a layer3 network to an overlay; see Overlay.Layer3.
	Layer3 bool
	// ZonePerNode gives each node its own databases and ovn-northd, as OVN-Kubernetes does.
	ZonePerNode bool
	// NodeNetns is the path of an existing network namespace, with its devices, for the only
	// node. "" means a new one.
	NodeNetns string
	// NBServers and SBServers are the numbers of servers of the northbound and the southbound
	// database, 1 to 9. Several servers form a cluster. 0 means 1.
	NBServers, SBServers int
	// Beside puts the lab's nodes on the physical network of another lab, which has to outlive
	// this one. Both share its DHCP server, and the nodes' numbers continue. The labs are two
	// zones of a cluster, each with its own databases.
	Beside *Lab
	// NBOnly leaves out all but the northbound database: there is no
	// ovn-northd, no southbound database, no node and no physical network.
	NBOnly bool
	// BareSB adds an empty southbound database to such a lab.
	BareSB bool
	// VLAN is the tag, 1 to 4094, with which alone nodes reach the physical network's gateway
	// and DHCP server. 0 means untagged frames.
	VLAN int
	// Uplink is the kind of the port of each node's br-ex.
	Uplink Uplink
	// Fabric puts a leaf with ARP and ND suppression between each node and the physical network. "" means the kind that
	// FabricEnv chooses, or else none.
	Fabric Fabric
	// OverlayGateways gives the lab an Overlay, of which that many nodes, the first ones, are the gateway nodes.
	// 0 means no overlay. OVN relays DHCP from 24.09 on.
	OverlayGateways int
	// Dir has databases, sockets and logs, and nothing else. Stop removes it. If a lab was
	// killed, the next Start empties it. Sockets in Dir can be used from outside the
	// namespaces, unless it is below /run. "" means a private directory.
	Dir string
	// RangeFirst and RangeLast are the first and last address that the DHCP server leases, by
	// default .100 and .200 of the physical network.
	RangeFirst, RangeLast netip.Addr
	// LeaseTime is at least two minutes, dnsmasq's limit. 0 means 12 hours.
	LeaseTime time.Duration
	// DNSMasqArgs are further arguments of dnsmasq.
	DNSMasqArgs []string
	// Log gets a line for each thing that is started. nil means none.
	Log *slog.Logger
}

// withDefaults returns o with defaults for what is not set, or an error if an option is invalid.
func (o Options) withDefaults(p Phys) (Options, error) {
	if o.Nodes == 0 && !o.NBOnly {
		o.Nodes = 1
	}
	o.NBServers, o.SBServers = cmp.Or(o.NBServers, 1), cmp.Or(o.SBServers, 1)
	if !o.RangeFirst.IsValid() {
		o.RangeFirst = p.Host(100)
	}
	if !o.RangeLast.IsValid() {
		o.RangeLast = p.Host(200)
	}
	if o.LeaseTime == 0 {
		o.LeaseTime = 12 * time.Hour
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	switch {
	case o.NBOnly && (o.Nodes != 0 || o.VLAN != 0):
		return o, errors.New("a lab of only the northbound database has neither nodes nor a vlan")
	case !o.NBOnly && (o.Nodes < 1 || o.Nodes > 100):
		return o, fmt.Errorf("nodes: %d is not between 1 and 100", o.Nodes)
	case o.Beside != nil && (o.NBOnly || o.VLAN != 0):
		return o, errors.New("beside another lab: there is neither a lab of only the northbound database nor a vlan")
	case o.NBServers < 1 || o.NBServers > 9:
		return o, fmt.Errorf("northbound servers: %d is not between 1 and 9", o.NBServers)
	case o.SBServers < 1 || o.SBServers > 9:
		return o, fmt.Errorf("southbound servers: %d is not between 1 and 9", o.SBServers)
	case o.NodeNetns != "" && o.Nodes != 1:
		return o, fmt.Errorf("nodes: %d can't have one network namespace", o.Nodes)
	case o.OverlayGateways < 0 || o.OverlayGateways > o.Nodes:
		return o, fmt.Errorf("overlay gateways: %d is not between 0 and %d, the number of nodes", o.OverlayGateways, o.Nodes)
	case o.OverlayGateways > 0 && o.Beside != nil:
		return o, errors.New("beside another lab: there is no overlay")
	case o.VLAN < 0 || o.VLAN > 4094:
		return o, fmt.Errorf("vlan: %d is not between 1 and 4094", o.VLAN)
	case !p.Subnet.Contains(o.RangeFirst) || !p.Subnet.Contains(o.RangeLast) || o.RangeLast.Less(o.RangeFirst):
		return o, fmt.Errorf("range: %v to %v is not a range in %v", o.RangeFirst, o.RangeLast, p.Subnet)
	case o.LeaseTime < 2*time.Minute:
		return o, fmt.Errorf("lease time: %v is less than two minutes", o.LeaseTime)
	}
	return o, nil
}

// A Lab is a running lab. Its methods may be called concurrently.
type Lab struct {
	// Dir is the absolute path of the lab's directory.
	Dir string
	// Zone is the first of Zones, and the only one without Options.ZonePerNode.
	*Zone
	Zones []*Zone
	// Nodes are named "node1", "node2", and so on.
	Nodes []*Node
	Phys  Phys
	// DHCP serves the physical network, or the overlay if there is one.
	DHCP *DHCPServer
	// Overlay is nil without Options.OverlayGateways.
	Overlay *Overlay

	log        *slog.Logger
	release    release
	datapath   datapath
	phys       *namespace   // nil if there is none
	fabric     *fabric      // nil if there is none
	sharesPhys bool         // phys, fabric and DHCP are those of Options.Beside
	joined     atomic.Int32 // number of interfaces that JoinPhys has made
	lock       *os.File     // while it is open, no other lab can use Dir
	stop       func() error

	processorTime atomic.Int64 // in nanoseconds

	// alive is cancelled when a daemon ends by itself. Its cause says which one.
	alive context.Context
	fail  context.CancelCauseFunc

	mu      sync.Mutex // guards the fields below
	daemons []*daemon
	pods    map[string]bool // names under netnsDir
}

// Start starts a lab and returns when all nodes have joined OVN. ctx limits only the start.
// Main or Isolate must have isolated the process.
func Start(ctx context.Context, o Options) (*Lab, error) {
	l, err := start(ctx, o)
	if err != nil && l != nil {
		return nil, errors.Join(err, l.Stop())
	}
	return l, err
}

// New starts a lab for a test, and stops it when the test ends. If the lab can't be started,
// the test fails at once. If the test has failed, the daemons' logs are kept, and its output says where.
func New(t testing.TB, o Options) *Lab {
	t.Helper()
	testenv.TakeSlot(t)
	l, err := start(t.Context(), o)
	if l != nil {
		t.Cleanup(func() {
			testenv.KeepLogs(t, l.Dir)
			if err := l.Stop(); err != nil {
				t.Errorf("stop lab: %v", err)
			}
			testenv.ReportProcessorTime(t, l.ProcessorTime())
		})
	}
	if err != nil {
		t.Fatalf("start lab: %v", err)
	}
	return l
}

// start starts a lab. The caller must stop a lab that it returns, even if it also returns an error.
func start(ctx context.Context, o Options) (*Lab, error) {
	phys := newPhys(o.VLAN)
	o, err := o.withDefaults(phys)
	if err != nil {
		return nil, err
	}
	ovn, err := chooseOVN(o.OVN)
	if err != nil {
		return nil, err
	}
	release, err := newRelease(ovn)
	if err != nil {
		return nil, err
	}
	if o.FixedConntrack && ovn == "" {
		release.vswitchd, err = OVN25()
		if err != nil {
			return nil, err
		}
	}
	datapath, err := chooseDatapath()
	if err != nil {
		return nil, err
	}
	if err := preflight(release); err != nil {
		return nil, err
	}
	if _, err := os.Stat(isolatedMark); err != nil {
		return nil, errors.New("a lab is started by a process that has called lab.Main or lab.Isolate first")
	}
	dir, lock, err := claim(o.Dir)
	if err != nil {
		return nil, err
	}
	l := &Lab{
		Dir:      dir,
		log:      o.Log,
		release:  release,
		datapath: datapath,
		lock:     lock,
		pods:     map[string]bool{},
	}
	l.Zone = l.addZone(o)
	if !o.NBOnly {
		l.Phys = phys
	}
	l.stop = sync.OnceValue(l.stopAll)
	l.alive, l.fail = context.WithCancelCause(context.Background())
	if err := l.up(ctx, o); err != nil {
		if failure := context.Cause(l.alive); failure != nil {
			err = failure
		}
		return l, err
	}
	return l, nil
}

// bounded returns a context for something that must be done soon. It ends with ctx, when the
// lab fails, and after startTimeout.
func (l *Lab) bounded(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, end := context.WithTimeoutCause(ctx, startTimeout, fmt.Errorf("not done within %v", startTimeout))
	ctx, fail := context.WithCancelCause(ctx)
	stop := context.AfterFunc(l.alive, func() { fail(context.Cause(l.alive)) })
	return ctx, func() {
		stop()
		fail(nil)
		end()
	}
}

// up starts everything.
func (l *Lab) up(ctx context.Context, o Options) error {
	began := time.Now()
	ctx, cancel := l.bounded(ctx)
	defer cancel()
	var err error
	if o.NBOnly {
		err = l.startDatabases(ctx)
	} else {
		err = l.upSite(ctx, o)
	}
	if err != nil {
		return err
	}
	l.log.Info("lab is up", "dir", l.Dir, "nodes", len(l.Nodes), "took", time.Since(began).Round(time.Millisecond))
	return nil
}

// upSite starts a whole site, as much as possible of it in parallel.
func (l *Lab) upSite(ctx context.Context, o Options) error {
	first := 1
	if b := o.Beside; b != nil {
		l.sharesPhys, l.phys, l.DHCP, first = true, b.phys, b.DHCP, len(b.Nodes)+1
	} else if err := l.newPhysNetwork(); err != nil {
		return fmt.Errorf("physical network: %w", err)
	} else if err := l.newDHCPServer(o); err != nil {
		return fmt.Errorf("dhcp server: %w", err)
	}
	if err := l.startFabric(o); err != nil {
		return fmt.Errorf("fabric: %w", err)
	}
	if o.OverlayGateways > 0 {
		if err := l.newOverlay(ctx, o); err != nil {
			return fmt.Errorf("overlay: %w", err)
		}
	}
	for i := range o.Nodes {
		n, err := l.newNode(first+i, o.NodeNetns, i < o.OverlayGateways)
		if err != nil {
			return fmt.Errorf("node%d: %w", first+i, err)
		}
		if o.ZonePerNode && i > 0 {
			n.Zone = l.addZone(o)
		}
		l.Nodes = append(l.Nodes, n)
		if err := n.insertLeaf(ctx); err != nil {
			return fmt.Errorf("leaf of %s: %w", n.Name, err)
		}
		if err := n.stackUplink(ctx, o.Uplink); err != nil {
			return fmt.Errorf("%s: %w", n.Name, err)
		}
	}
	if l.Overlay != nil {
		l.Overlay.Gateways = l.Nodes[:o.OverlayGateways]
	}
	g, gctx := errgroup.WithContext(ctx)
	for _, z := range l.Zones {
		g.Go(func() error { return z.startCentral(gctx) })
	}
	if !l.sharesPhys {
		g.Go(func() error { return l.startPhys(gctx) })
	}
	for _, n := range l.Nodes {
		g.Go(func() error { return n.startOVS(gctx) })
	}
	if err := g.Wait(); err != nil {
		return err
	}
	for _, n := range l.Nodes {
		if err := n.StartController(); err != nil {
			return err
		}
	}
	for _, z := range l.Zones {
		if err := z.AddRemoteChassis(ctx); err != nil {
			return err
		}
		if err := z.awaitNodes(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Stop ends every process in the lab, including those of Command, InPhys and InNetns, and
// removes the lab's directory. The error says what could not be ended or removed, and which
// daemon had ended by itself before. Later calls return the same error.
func (l *Lab) Stop() error { return l.stop() }

func (l *Lab) stopAll() error {
	errs := []error{context.Cause(l.alive)}
	// SIGKILL is enough: what the daemons would clean up goes with the lab.
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, d := range l.daemons {
		d.signal(syscall.SIGKILL)
	}
	for _, d := range l.daemons {
		errs = append(errs, d.wait())
	}
	errs = append(errs, l.endProcesses())
	if l.fabric != nil && !l.sharesPhys {
		errs = append(errs, l.fabric.close())
	}
	for name := range l.pods {
		errs = append(errs, deleteNetns(name))
	}
	for _, n := range l.Nodes {
		errs = append(errs, n.ns.close())
	}
	if l.phys != nil && !l.sharesPhys {
		errs = append(errs, l.phys.close())
	}
	// The lock is released only when the directory is gone.
	errs = append(errs, empty(l.Dir), os.RemoveAll(l.Dir), l.lock.Close())
	return errors.Join(errs...)
}

// endProcesses kills the remaining processes in the lab's network namespaces, and waits until
// they have ended.
func (l *Lab) endProcesses() error {
	ids := map[namespaceID]bool{}
	for _, path := range l.namespaces() {
		id, err := identify(path)
		if err != nil {
			return err
		}
		ids[id] = true
	}
	for deadline := time.Now().Add(endTimeout); ; time.Sleep(pollInterval) {
		pids, err := processesIn(ids)
		if err != nil || len(pids) == 0 {
			return err
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("processes %v did not end within %v", pids, endTimeout)
		}
		for _, pid := range pids {
			syscall.Kill(pid, syscall.SIGKILL)
		}
	}
}

// namespaces returns the paths of the lab's network namespaces.
func (l *Lab) namespaces() []string {
	var paths []string
	for name := range l.pods {
		paths = append(paths, filepath.Join(netnsDir, name))
	}
	for _, n := range l.Nodes {
		paths = append(paths, n.ns.path())
	}
	if l.phys != nil && !l.sharesPhys {
		paths = append(paths, l.phys.path())
	}
	return paths
}
