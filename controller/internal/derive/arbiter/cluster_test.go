// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package arbiter_test

import (
	"fmt"
	"iter"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entry"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// The tests play the arbiter within the whole derivation, because its decisions come back to it as rows and as entries. A test
// chooses when each controller looks at the pods, and when its writes reach them.

var start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// networks are on one VLAN. Each has a NAD of its name in the namespace ns.
var networks = []string{"net", "second"}

// client is a pod with one attachment, as its node describes it.
type client struct {
	name string
	// node is 0 or 1. network is an index of networks, and age is in hours.
	node, network, age int
	isVM               bool
	// mac is the last byte of the MAC address. addrs has the IP addresses, separated by spaces.
	mac   byte
	addrs string
	dhcp  podnet.DHCPStatus
}

func (c client) nadKey() string { return "ns/" + networks[c.network] }

func (c client) key() rowgroup.Key { return rowgroup.Port(c.nadKey(), "ns", c.name) }

func (c client) with(addrs string, dhcp podnet.DHCPStatus) client {
	c.addrs, c.dhcp = addrs, dhcp
	return c
}

func (c client) fill(e *podnet.Entry) {
	e.MAC, e.IPAMMode, e.DHCP, e.Addrs = net.HardwareAddr{0x0a, 0, 0, 0, 0, c.mac}, podnet.IPAMTypeDHCP, c.dhcp, nil
	e.DHCP.IPv6 = true
	for text := range strings.FieldsSeq(c.addrs) {
		e.Addrs = append(e.Addrs, netip.PrefixFrom(netip.MustParseAddr(text), 24))
	}
}

// cluster has two nodes, and a zone for both or for each.
type cluster struct {
	t     *testing.T
	pods  map[string]*corev1.Pod
	nodes [2]*corev1.Node
	zones []*zone
	// history has the names of the steps so far.
	history []string
}

// zone is a northbound database with its controller.
type zone struct {
	cluster *cluster
	name    string
	rows    map[rowgroup.Key]nbdb.Rows
	state   *derive.State
	// writes are the edits of annotations that have yet to reach the API server.
	writes []func()
}

func newCluster(t *testing.T, zones int) *cluster {
	c := &cluster{t: t, pods: map[string]*corev1.Pod{}}
	for i := range c.nodes {
		annotations := map[string]string{"k8s.ovn.org/zone-name": fmt.Sprint("z", i%zones)}
		c.nodes[i] = &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint("n", i), Annotations: annotations}}
	}
	for i := range zones {
		z := &zone{cluster: c, name: fmt.Sprint("z", i), rows: map[rowgroup.Key]nbdb.Rows{}}
		z.restart()
		c.zones = append(c.zones, z)
	}
	return c
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) fail(format string, args ...any) {
	c.t.Helper()
	c.t.Fatalf("%s\nafter: %s\n%s", fmt.Sprintf(format, args...), strings.Join(c.history, ", "), c.annotations())
}

// annotations returns a line for each pod.
func (c *cluster) annotations() string {
	var lines []string
	for _, name := range slices.Sorted(maps.Keys(c.pods)) {
		lines = append(lines, name+": "+c.pods[name].Annotations[podnet.Annotation])
	}
	return strings.Join(lines, "\n")
}

// report writes a client's entry as its node does, and creates its pod if necessary.
func (c *cluster) report(of client) {
	if c.pods[of.name] == nil {
		created := metav1.NewTime(start.Add(-time.Duration(of.age) * time.Hour))
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: of.name, UID: types.UID(of.name), CreationTimestamp: created}}
		pod.Spec.NodeName = c.nodes[of.node].Name
		if of.isVM {
			pod.Labels = map[string]string{"vm.kubevirt.io/name": of.name}
		}
		pod.Annotations = map[string]string{podnet.Annotation: `{"` + of.nadKey() + `":{"mac_address":"0a:00:00:00:00:00"}}`}
		c.pods[of.name] = pod
	}
	c.annotate(of.name, func(old string) (string, error) { return entry.Edit(podnet.Annotation, old, of.nadKey(), of.fill) })
}

func (c *cluster) annotate(name string, change func(string) (string, error)) {
	pod := c.pods[name].DeepCopy()
	value, err := change(pod.Annotations[podnet.Annotation])
	c.must(err)
	pod.Annotations[podnet.Annotation] = value
	c.pods[name] = pod
}

func nad(network string) *unstructured.Unstructured {
	config := fmt.Sprintf(`{"name":%[1]q,"type":%[2]q,"netAttachDefName":"ns/%[1]s","topology":"localnet","physicalNetworkName":"site","ipam":{"type":"dhcp","ipv6":"auto"}}`,
		network, derive.DefaultPluginType)
	return &unstructured.Unstructured{Object: map[string]any{"metadata": map[string]any{"namespace": "ns", "name": network}, "spec": map[string]any{"config": config}}}
}

// restart replaces the controller with one that knows only the objects and the rows.
func (z *zone) restart() {
	z.writes = nil
	z.state = derive.New(derive.Options{PluginType: derive.DefaultPluginType, Zone: z.name})
	z.state.BeginRound(start)
	for _, network := range networks {
		z.state.SetNAD(object.NAD("ns/"+network), nad(network))
	}
	for k, rows := range z.rows {
		z.state.SetRows(k, rows)
	}
}

// look is one round of the controller's loop. It changes the rows at once, and leaves the pods to write.
func (z *zone) look() {
	z.state.BeginRound(start)
	for _, node := range z.cluster.nodes {
		z.state.SetNode(node.Name, node)
	}
	for name, pod := range z.cluster.pods {
		z.state.SetPod(object.Pod("ns/"+name), pod)
	}
	z.state.UpdateRanges()
	due := map[rowgroup.Key]bool{}
	z.state.DeriveDue(due)
	wanted := map[rowgroup.Key]nbdb.Rows{}
	for _, k := range rowgroup.Sorted(due) {
		if !k.IsPort() {
			continue
		}
		z.cluster.must(z.state.Derive(k, func(out derived.Outcome) bool {
			z.planWrites(k, out)
			if !out.Keep {
				wanted[k] = out.Rows
			}
			return true
		}))
	}
	for k, rows := range wanted {
		z.rows[k] = rows
		z.state.RecordWrite(k, rows)
	}
}

func (z *zone) planWrites(k rowgroup.Key, out derived.Outcome) {
	var problems []entryproblem.Problem
	for _, p := range out.Problems {
		if problem.IsRecorded(p.Reason) {
			problems = append(problems, entryproblem.Problem{Reason: p.Reason, Message: p.Message, Fact: p.Fact})
		}
	}
	later := func(change func(string) (string, error)) {
		z.writes = append(z.writes, func() { z.cluster.annotate(k.Pod(), change) })
	}
	if out.Record != nil {
		later(out.Record.Apply)
	}
	if report, write := z.state.ProblemReportFor(k, problems); write {
		later(func(old string) (string, error) { return entryproblem.Controller.Write(old, k.NADKey(), report) })
	}
}

func (z *zone) write() {
	for _, write := range z.writes {
		write()
	}
	z.writes = nil
}

// settle runs the controllers until they are at rest. They go in step, so each acts on what the other is just changing.
func settle(zones ...*zone) {
	for range 20 {
		for _, z := range zones {
			z.write()
		}
		for _, z := range zones {
			z.look()
		}
		if !slices.ContainsFunc(zones, func(z *zone) bool { return len(z.writes) > 0 || z.state.HasDue() }) {
			return
		}
	}
	zones[0].cluster.fail("the controllers don't come to rest")
}

// rowOf returns a client's row.
func (c *cluster) rowOf(of client) nbrows.Summary {
	return nbrows.Summarize(of.key(), c.zones[of.node%len(c.zones)].rows[of.key()])
}

// has reports whether a client's row has an IP address, or for "" whether it has a row.
func (c *cluster) has(of client, addr string) bool {
	row := c.rowOf(of)
	return row.Present && (addr == "" || row.HasAddr(netip.MustParseAddr(addr)))
}

func (c *cluster) problemsOf(of client) []entryproblem.Problem {
	if c.pods[of.name] == nil {
		return nil
	}
	return entryproblem.Controller.Read(c.pods[of.name].Annotations[podnet.Annotation])[of.nadKey()].Problems
}

// observed returns the names of the pods to which an Observer, and so a Service, gives an address.
func (c *cluster) observed(addr string) (names []string) {
	o := derive.NewObserver(derive.Options{PluginType: derive.DefaultPluginType})
	for _, network := range networks {
		o.SetNAD("ns/"+network, nad(network))
	}
	for name, pod := range c.pods {
		o.SetPod("ns/"+name, pod)
	}
	o.Update(start)
	for _, name := range slices.Sorted(maps.Keys(c.pods)) {
		if slices.ContainsFunc(o.Attachments("ns/"+name), func(a derive.Attachment) bool { return slices.Contains(a.Addrs, netip.MustParseAddr(addr)) }) {
			names = append(names, name)
		}
	}
	return names
}

// step is one event of a history.
type step struct {
	name string
	do   func(*cluster)
}

func reports(of client) step {
	return step{fmt.Sprintf("%s reports %q %s", of.name, of.addrs, of.dhcp.State), func(c *cluster) { c.report(of) }}
}

// round returns the two steps of a round of one zone's controller.
func round(zone int) []step {
	return []step{
		{fmt.Sprintf("z%d looks", zone), func(c *cluster) { c.zones[zone].look() }},
		{fmt.Sprintf("z%d writes", zone), func(c *cluster) { c.zones[zone].write() }},
	}
}

// rounds returns a round for each of some zones.
func rounds(zones int) (all [][]step) {
	for i := range zones {
		all = append(all, round(i))
	}
	return all
}

func (c *cluster) play(steps ...step) {
	for _, s := range steps {
		c.history = append(c.history, s.name)
		s.do(c)
	}
}

// orders returns all histories in which the steps of each actor keep their order.
func orders(actors ...[]step) iter.Seq[[]step] {
	return func(yield func([]step) bool) {
		isOver := true
		for i, steps := range actors {
			if len(steps) == 0 {
				continue
			}
			isOver = false
			rest := slices.Clone(actors)
			rest[i] = steps[1:]
			for tail := range orders(rest...) {
				if !yield(slices.Concat(steps[:1], tail)) {
					return
				}
			}
		}
		if isOver {
			yield(nil)
		}
	}
}
