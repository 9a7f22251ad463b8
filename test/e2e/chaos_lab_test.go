//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/chaos"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/seed"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// Size and times of the chaos.
const (
	chaosNodes, chaosPods, chaosMachines = 2, 8, 3
	// convergeTimeout is how long a site may take to reach the expected state once nothing fails any more. The
	// daemons retry at least every half minute.
	convergeTimeout = 3 * time.Minute
	// While a site has not reached that state, guests renew their leases and adopters send ARP at these intervals.
	guestsRenew, adoptersAsk = 20 * time.Second, 2 * time.Second
)

// Fault targets that are not daemons of the lab.
const (
	apiServer        = "kube-apiserver"
	northboundLeader = "leader of the northbound database"
	southboundLeader = "leader of the southbound database"
)

// chaosSetup says what a site consists of.
type chaosSetup struct {
	api       bool // the objects are in the Kubernetes API, not in a directory
	relay     bool // the DHCPv4 server is behind a relay
	sbServers int
	topology  string // of the network; "" means localnet
}

func (s chaosSetup) chosen() chaosTopology {
	return chaosTopologies[cmp.Or(s.topology, podnet.TopologyLocalnet)]
}

// check returns an error for a setup that can't be made.
func (s chaosSetup) check() error {
	if s.chosen().prepare == nil {
		return fmt.Errorf("TOPOLOGY=%s is not localnet, layer2 or layer3", s.topology)
	}
	if s.relay && s.chosen().server == chaos.RelayedServer {
		return fmt.Errorf("RELAY=1 is for localnet: on %s OVN is the relay", s.topology)
	}
	return nil
}

// String returns the variables of "make chaos" that choose the setup.
func (s chaosSetup) String() string {
	text := fmt.Sprint("SB=", max(s.sbServers, 1))
	if s.api {
		text += " KUBE=1"
	}
	if s.relay {
		text += " RELAY=1"
	}
	if s.topology != "" {
		text += " TOPOLOGY=" + s.topology
	}
	return text
}

// chaosFaults returns what can fail: the product's daemons, and what they depend on. The API server is among
// them only if the pods are in its API.
func chaosFaults(setup chaosSetup) chaos.Faults {
	southbound := "central/ovnsb_db"
	if setup.sbServers > 1 {
		southbound = southboundLeader
	}
	server, links := setup.chosen().server, setup.chosen().links
	f := chaos.Faults{
		chaos.Kill: {
			"node1", "node2", "controller", northboundLeader, southbound, "central/ovn-northd",
			"node1/db", "node2/ovn-controller", "node1/ovs-vswitchd", server,
		},
		chaos.Restart: {"node1", "node2", "controller"},
		chaos.Suspend: {"node1", "node2"}, chaos.Ahead: {"node1", "node2"}, chaos.Back: {"node1", "node2"},
		chaos.Freeze: {
			"node1", "node2", "controller", northboundLeader, southbound, "central/ovn-northd",
			"node2/db", "node1/ovn-controller", "node2/ovs-vswitchd", server,
		},
		chaos.Loss: links, chaos.Slow: links, chaos.Unplugs: links,
	}
	if setup.relay {
		for _, kind := range []chaos.Kind{chaos.Kill, chaos.Freeze} {
			f[kind] = append(f[kind], chaos.DHCPRelay, chaos.RelayedServer)
		}
	}
	if setup.api {
		for _, kind := range []chaos.Kind{chaos.Kill, chaos.Restart, chaos.Freeze} {
			f[kind] = append(f[kind], apiServer)
		}
	}
	return f
}

// TestChaos creates, deletes and moves pods while daemons, servers and networks fail. After each round, all
// must agree on which pods and leases there are, and status and trace must agree with a ping from each attachment.
// After every third round, changes of a policy, labels, a QoS or a network are undone while ovn-northd is paused. Before and
// after that, and at the end, a full recompute of OVN must change nothing.
// The environment variables SEED, N and SITES set the seed (see package
// seed), the number of operations, and the number of sites that run side by side, each with the next seed. With KUBE
// set, the pods are in the Kubernetes API. RELAY=1 puts the DHCPv4 server behind a relay, and SB is the number of
// southbound servers. TOPOLOGY=layer2 or layer3 makes the network an overlay. Without any of these but SEED and KUBE, there is
// one site with a directory and one with the API.
//
// A failure prints the differences, and the seed that reproduces them. TOPOLOGY=layer2 has no IPv6, and no VM with a
// static or adopted address. There the userspace datapath may lose a RELEASE in a tunnel, which maxTunnelLosses allows
// for. TOPOLOGY=layer3 also has a zone on each node, and only plain pods with leases.
func TestChaos(t *testing.T) {
	testenv.Declare(t, testenv.Race, testenv.StartsFirst, testenv.MoreCases)
	t.Parallel()
	first := seed.FromEnv(t)
	if os.Getenv("N")+os.Getenv("SITES")+os.Getenv("RELAY")+os.Getenv("SB")+os.Getenv("TOPOLOGY") == "" {
		if testenv.AllCases(t) {
			t.Run("directory", func(t *testing.T) {
				t.Parallel()
				keepSetup(t, "it tests the directory")
				newChaos(t, chaosSetup{}).run(first, 150)
			})
		}
		t.Run("Kubernetes", func(t *testing.T) {
			t.Parallel()
			newChaos(t, chaosSetup{api: true}).run(first+1, 50)
		})
		return
	}
	n, sites := 1000, 1
	setup := chaosSetup{api: os.Getenv("KUBE") != "", relay: os.Getenv("RELAY") != "", topology: os.Getenv("TOPOLOGY")}
	if err := setup.check(); err != nil {
		t.Fatal(err)
	}
	for name, value := range map[string]any{"N": &n, "SITES": &sites, "SB": &setup.sbServers} {
		if text := os.Getenv(name); text != "" {
			if _, err := fmt.Sscan(text, value); err != nil {
				t.Fatalf("%s=%s: %v", name, text, err)
			}
		}
	}
	for i := range uint64(sites) {
		t.Run(fmt.Sprint("seed ", first+i), func(t *testing.T) {
			t.Parallel()
			newChaos(t, setup).run(first+i, n/sites)
		})
	}
}

// chaosRun carries out what the package chaos chooses.
type chaosRun struct {
	kubeWorld // api is nil if the objects are in a directory
	setup     chaosSetup
	topology  chaosTopology
	used      [chaosNodes]atomic.Bool // whether a node has had a pod
	server4   *lab.DHCPServer         // Lab.DHCP, or the one behind the relay
	faults    chaos.Faults
	pods      []*workload
	outages   outages
	before    map[string][]string // each node's devices at the start
	chassis   map[string]string   // names of the chassis by UUID
	releases  releaseCapture
	tunnel    tunnelLosses
	story     *roundLog
	residents residents
	// defects counts the defects that status and trace were checked with.
	defects int
}

// newChaos creates a site.
func newChaos(t *testing.T, setup chaosSetup) *chaosRun {
	topology := setup.chosen()
	options := site.Options{Lab: lab.Options{Nodes: chaosNodes, NBServers: 3, SBServers: setup.sbServers, DNSMasqArgs: quickRenewalArgs, FixedConntrack: true}}
	topology.prepare(t, &options)
	for _, privilege := range topology.privileges {
		addStaticRanges(&options, privilege.grants)
	}
	var w kubeWorld
	if setup.api {
		options.ControllerArgs = append(options.ControllerArgs, "--leader-elect-lease-duration", "3s")
		w = newKubeWorld(t, options)
	} else {
		w.world = newWorld(t, options)
	}
	faults := chaosFaults(setup)
	story := new(roundLog)
	c := &chaosRun{kubeWorld: w, setup: setup, topology: topology, server4: w.Lab.DHCP, faults: faults, before: map[string][]string{}, story: story, outages: newOutages(w, faults, story)}
	if setup.relay {
		relay, err := c.Lab.StartRelay(t.Context())
		c.must(err)
		c.server4, err = relay.StartDnsmasq(t.Context(), quickRenewalArgs...)
		c.must(err)
		c.must(c.Lab.DHCP.Start(t.Context())) // for IPv6
	}
	if topology.router6.IsValid() {
		c.changePhysAddr("add", topology.router6)
		c.lan = c.lanWith(map[string]any{"ipam": map[string]any{"type": "dhcp", "ipv6": podnet.IPv6Auto}})
		c.must(c.PutNetwork(c.lan))
	}
	c.releases = c.captureReleases()
	c.tunnel = c.watchTunnel()
	ctx, stop := context.WithCancel(t.Context())
	revived := make(chan error)
	go func() { revived <- c.outages.restartExitedControllers(ctx) }()
	t.Cleanup(func() {
		stop()
		if err := <-revived; err != nil {
			t.Error(err)
		}
	})
	var err error
	c.chassis, err = c.rowNames(c.inAllZones((*lab.Zone).Sbctl), "Chassis")
	c.must(err)
	for _, n := range c.Lab.Nodes {
		c.before[n.Name], err = n.Links()
		c.must(err)
	}
	for i := range chaosPods {
		c.pods = append(c.pods, &workload{run: c, number: i, name: fmt.Sprintf("pod%d", i), network: c.lan, machine: i >= chaosPods-topology.machines})
	}
	c.addAdopters()
	c.startResidents()
	c.applyRules()
	// The pods that may have static addresses share virtual IPs with a plain pod and a machine that lease theirs.
	for i, addr := range topology.static {
		c.pods[i].static = addr
	}
	for _, i := range []int{0, 1, chaosPods - 2, chaosPods - 1} {
		c.pods[i].virtual = topology.virtual
	}
	for _, i := range chaosAppliances {
		c.pods[i].privileges = topology.privileges
	}
	return c
}

// run carries out n operations of a seed, and then deletes all pods.
func (c *chaosRun) run(seed uint64, n int) {
	c.t.Helper()
	s := chaos.New(seed, chaosNodes, chaosPods, c.topology.machines, c.faults)
	s.AddAdopters(c.topology.adopters)
	if c.api != nil {
		s.First = apiServer
	}
	began, rounds, slowest := time.Now(), 0, time.Duration(0)
	for left := n; left > 0; rounds++ {
		r := s.Round(left)
		left -= r.Operations()
		started := time.Now()
		if err := c.runRound(s, r); err != nil {
			again := fmt.Sprintf("make chaos SEED=%d N=%d %v", seed, n, c.setup)
			c.t.Log(c.evidence())
			c.t.Fatalf("seed %d, operation %d of %d: %v\n%s makes it again. The round was\n%v", seed, n-left, n, err, again, c.story)
		}
		slowest = max(slowest, time.Since(started))
		if rounds%100 == 99 {
			c.t.Logf("seed %d: %d operations are done", seed, n-left)
			c.must(c.emptyLogs())
		}
	}
	c.checkRecompute(c.t.Context())
	last := chaos.Round{Pods: make([][]chaos.Operation, len(s.Pods))}
	for i, pod := range s.Pods {
		if pod.Exists {
			last.Pods[i] = []chaos.Operation{{Kind: chaos.Delete, Pod: i, Node: pod.Node}}
			s.Pods[i] = pod.After(last.Pods[i][0], chaosNodes)
		}
	}
	if err := c.runRound(s, last); err != nil {
		c.t.Log(c.evidence())
		c.t.Fatalf("seed %d, when all pods go: %v\n%v", seed, err, c.story)
	}
	c.checkRecompute(c.t.Context())
	c.t.Logf("seed %d: %d operations in %d rounds took %v, the slowest round %v; %d calls had to be repeated; %d defects were found",
		seed, n, rounds, time.Since(began).Round(time.Second), slowest.Round(time.Millisecond), c.repeated(), c.defects)
	if c.tunnel.count > 0 {
		c.t.Logf("seed %d: Open vSwitch has dropped %d RELEASEs before a tunnel", seed, c.tunnel.count)
	}
	if most := maxTunnelLosses(n); c.tunnel.count > most {
		c.t.Errorf("that is more than %d\n%s", most, c.evidence())
	}
}

func (c *chaosRun) repeated() (n int) {
	for _, p := range c.pods {
		n += p.repeated
		p.repeated = 0
	}
	return n
}

// runRound carries out a round's faults and operations at the same time, and waits for the expected state.
func (c *chaosRun) runRound(s *chaos.Site, r chaos.Round) error {
	ctx := c.t.Context()
	c.story.reset()
	if err := errors.Join(c.releases.beginRound(r.LosesFrames()), c.tunnel.beginRound()); err != nil {
		return err
	}
	var g errgroup.Group // without a context: if one fails, the others go on
	for _, o := range r.Faults {
		g.Go(func() error { return c.outages.cause(ctx, o) })
	}
	abandoned := false
	for i, operations := range r.Pods {
		abandoned = abandoned || slices.ContainsFunc(operations, func(o chaos.Operation) bool { return o.Kind == chaos.Abandon })
		g.Go(func() error {
			for _, o := range operations {
				c.story.add("%v: begins", o)
				if err := c.pods[i].do(ctx, o, len(r.Faults) == 0); err != nil {
					return fmt.Errorf("%v: %w", o, err)
				}
				c.story.add("%v: is done", o)
			}
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	if abandoned {
		if err := c.callGC(ctx); err != nil {
			return err
		}
	}
	c.story.add("all operations are done")
	if err := c.waitForConvergence(ctx, s); err != nil {
		return err
	}
	c.noteRecords()
	if r.SetsClock() {
		if err := c.waitForRenewals(ctx); err != nil {
			return err
		}
	}
	if err := c.checkReports(ctx, r); err != nil {
		return err
	}
	return c.runReversals(ctx, r.Reversals)
}

// callGC calls GC on each node, for each network of the workloads.
func (c *chaosRun) callGC(ctx context.Context) error {
	networks := map[string]site.Network{}
	for _, p := range c.pods {
		networks[p.network.Name] = p.network
	}
	var g errgroup.Group
	for i := range c.Lab.Nodes {
		for _, network := range networks {
			network.Config = maps.Clone(network.Config)
			network.Config["cniVersion"] = "1.1.0"
			network.Config["cni.dev/valid-attachments"] = c.validAttachments(i, network.Name)
			g.Go(func() error {
				return c.retry(ctx, func() error {
					_, err := c.CNI(ctx, i, site.Call{Command: "GC", Config: network.Conf()})
					return err
				}, false)
			})
		}
	}
	return g.Wait()
}

// validAttachments returns the attachments to a network that the container runtime of a node knows.
func (c *chaosRun) validAttachments(node int, network string) []map[string]any {
	valid := []map[string]any{}
	for _, p := range c.pods {
		if p.now == nil || p.now.node != node || p.network.Name != network {
			continue
		}
		for ifname := range p.now.results {
			valid = append(valid, map[string]any{"containerID": p.now.netns, "ifname": ifname})
		}
	}
	return valid
}

// waitForConvergence waits until everything is as expected.
func (c *chaosRun) waitForConvergence(ctx context.Context, s *chaos.Site) error {
	for i, pod := range s.Pods {
		if now := c.pods[i].now; pod.Exists != (now != nil) || now != nil && (now.node != pod.Node || len(now.results) != 1 && !pod.Plugged) {
			return fmt.Errorf("pod%d is to be %+v, the test has made %+v", i, pod, now)
		}
	}
	renewed, asked := time.Now(), time.Now()
	return c.retry(ctx, func() error {
		if time.Since(asked) > adoptersAsk {
			asked = time.Now()
			if err := c.useOwnAddresses(ctx); err != nil {
				return err
			}
		}
		if time.Since(renewed) > guestsRenew {
			renewed = time.Now()
			if err := errors.Join(c.renewGuests(ctx), c.tunnel.recordLost(c.releases.lost)); err != nil {
				return err
			}
		}
		want, got, err := c.facts(ctx)
		if err != nil {
			return err
		}
		if differences := chaos.Differences(want, got); len(differences) > 0 {
			return errors.New(strings.Join(differences, "\n"))
		}
		return c.checkReachability(ctx)
	}, false)
}

// renewGuests has the guests renew their leases, as they do after half of the lease time, and use their IPv6
// addresses. This tells the node's daemon of an address that a guest got while the daemon was away.
func (c *chaosRun) renewGuests(ctx context.Context) error {
	for _, p := range c.pods {
		if p.machine && !p.adopts && p.now != nil {
			if err := p.now.guest.Renew(); err != nil {
				return err
			}
			if p.now.station != nil {
				if err := p.now.station.Renew(); err != nil {
					return err
				}
			}
			if router := c.topology.router6; router.IsValid() {
				// OVN drops this if the address is new to the daemon.
				_ = c.Lab.InNetns(ctx, p.now.guest.Netns, "ping", "-c1", "-w1", router.Addr().String()).Run()
			}
		}
	}
	return nil
}

// retry repeats something until it succeeds, as runtimes do. If once is set, it tries only once.
func (c *chaosRun) retry(ctx context.Context, try func() error, once bool) error {
	if once {
		return try()
	}
	ctx, cancel := context.WithTimeoutCause(ctx, convergeTimeout, fmt.Errorf("gave up after %v", convergeTimeout))
	defer cancel()
	return poll.Wait(ctx, try)
}
