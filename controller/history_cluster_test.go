// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entry"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/netsettings"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// zonedCluster has an API, and a zone with a controller and a database for each of threeNodes. Its methods do what users, kubelets,
// node daemons and a DHCP server would. It runs in a synctest bubble.
type zonedCluster struct {
	t   *testing.T
	api *memory
	// zones are by node. Each has a copy of the API's objects, so that their reports stay apart.
	zones   map[string]*bench
	stopped map[string]bool
	pods    map[string]*clusterPod
	// writes counts the controllers' writes to their databases and to the API.
	writes atomic.Int64
}

var zoneNames = []string{"n1", "n2", "n3"}

// clusterPod is a pod on the NAD "net" of its namespace.
type clusterPod struct {
	number          int
	namespace, node string
	// conf is what its last ADD was called with.
	conf *podnet.NetConf
	// addr is the zero Prefix until it has a lease. It runs once its port has had that address.
	addr      netip.Prefix
	isRunning bool
	// hasMoved says that its NAD has named another network since its ADD.
	hasMoved bool
}

func (p *clusterPod) name() string { return fmt.Sprint("p", p.number) }
func (p *clusterPod) nad() string  { return p.namespace + "/net" }

// withZonedCluster runs a test in a bubble, with objects that exist at the start.
func withZonedCluster(t *testing.T, test func(c *zonedCluster), objects ...string) {
	synctest.Test(t, func(t *testing.T) {
		c := &zonedCluster{t: t, api: newMemory(), zones: map[string]*bench{}, stopped: map[string]bool{}, pods: map[string]*clusterPod{}}
		for _, o := range append(objects, threeNodes) {
			c.api.set(t, o)
		}
		for _, name := range zoneNames {
			c.zones[name] = c.newZone(name, func(cfg *Config, _ *memory) { cfg.AnnotatePod = c.annotatePod })
		}
		c.api.changed = func(kind, namespace, name string) {
			o := object.Ref{Kind: kind, Namespace: namespace, Name: name}
			for _, z := range c.zones {
				z.m.put(o, c.api.objects[o])
			}
		}
		for _, name := range zoneNames {
			c.zones[name].start()
			defer c.stop(name)
		}
		test(c)
	})
}

// newZone returns a zone with an empty database, whose controller doesn't run yet.
func (c *zonedCluster) newZone(name string, configure func(*Config, *memory)) *bench {
	z := &bench{t: c.t, m: newMemory(), db: &rowStore{}, zone: name, configure: configure}
	z.m.objects = maps.Clone(c.api.objects)
	z.db.refuse = func(nbdb.Change) bool { return c.writes.Add(1) > maxWrites }
	return z
}

// maxWrites is far more than a history needs. Further writes fail, since time stands still while a controller is busy.
const maxWrites = 3000

func (c *zonedCluster) annotatePod(ctx context.Context, namespace, name string, uid types.UID, annotation string, change func(string) (string, error)) error {
	if c.writes.Add(1) > maxWrites {
		return errors.New("too many writes")
	}
	return c.api.annotatePod(ctx, namespace, name, uid, annotation, change)
}

// settle waits until the controllers have nothing left to do, and notes which pods run by then.
func (c *zonedCluster) settle() {
	time.Sleep(2 * minRetry)
	synctest.Wait()
	for _, p := range c.pods {
		p.isRunning = p.isRunning || p.addr.IsValid() && c.portHasAddress(p)
	}
}

func (c *zonedCluster) stop(zone string) {
	if !c.stopped[zone] {
		c.zones[zone].stop()
	}
	c.stopped[zone] = true
}

func (c *zonedCluster) start(zone string) {
	if c.stopped[zone] {
		clear(c.zones[zone].m.problems) // They stand for Events, which would also remain on a deleted object.
		c.zones[zone].start()
	}
	c.stopped[zone] = false
}

// confOf returns the configuration of a NAD, or nil if a node would refuse it.
func (c *zonedCluster) confOf(namespace string) *podnet.NetConf {
	nad := c.api.Object(object.KindNAD, namespace, "net")
	if nad == nil {
		return nil
	}
	text, _, _ := unstructured.NestedString(nad.Object, "spec", "config")
	config := nadconfig.Read(namespace+"/net", text, DefaultPluginType)
	if config.Refusal() != nil {
		return nil
	}
	return config.Conf
}

// beginAdd creates a pod, or replaces the entry of its last attempt. Without a usable NAD, the pod gets no entry.
func (c *zonedCluster) beginAdd(p *clusterPod) {
	c.pods[p.name()] = p
	p.conf = c.confOf(p.namespace)
	p.addr = netip.Prefix{}
	p.hasMoved = false
	pod := edited(fixture.Pod(p.name(), fmt.Sprintf("0a:00:00:00:00:%02x", p.number), ""),
		"namespace: ns", "namespace: "+p.namespace, "ns/net", p.nad(), "nodeName: n1", "nodeName: "+p.node)
	if p.conf == nil {
		pod = edited(pod, podnet.Annotation, "other")
	}
	c.api.set(c.t, pod)
}

// retry fails the ADD of a pod that doesn't run, and begins the next.
func (c *zonedCluster) retry(p *clusterPod) {
	if !p.isRunning {
		c.remove(p)
		c.settle()
		c.beginAdd(p)
	}
}

func (c *zonedCluster) remove(p *clusterPod) {
	delete(c.pods, p.name())
	c.api.remove(object.KindPod, p.namespace+"/"+p.name())
}

// lease gives a pod an address, if its request would reach the server and its node would accept the offer.
func (c *zonedCluster) lease(p *clusterPod) {
	subnet := c.subnetOfPort(p)
	if p.addr.IsValid() || !subnet.IsValid() {
		return
	}
	if expected := topology.NodeSubnet(p.conf, p.node); expected.IsValid() && expected != subnet {
		return
	}
	a := subnet.Addr().As4()
	a[3] += byte(10 + p.number)
	p.addr = netip.PrefixFrom(netip.AddrFrom4(a), subnet.Bits())
	pod := c.api.Pod(p.namespace, p.name())
	err := c.api.annotatePod(c.t.Context(), p.namespace, p.name(), pod.UID, podnet.Annotation, func(old string) (string, error) {
		return entry.Edit(podnet.Annotation, old, p.nad(), func(e *podnet.Entry) {
			e.Addrs = []netip.Prefix{p.addr}
			e.Gateways = []netip.Addr{subnet.Addr().Next()}
			e.DHCP = podnet.DHCPStatus{State: podnet.StateBound}
		})
	})
	if err != nil {
		c.t.Fatal(err)
	}
}

// vlanSubnet is the subnet of every VLAN. Overlays can have it too, as when a site moves a subnet from one to the other.
var vlanSubnet = netip.MustParsePrefix("10.50.0.0/16")

// switchOfPort returns the addresses column of a pod's port, and the settings on its switch. They are zero without a port.
func (c *zonedCluster) switchOfPort(p *clusterPod) (addresses string, s netsettings.Settings) {
	zone := c.zones[p.node]
	for _, port := range zone.db.Rows(rowgroup.Port(p.nad(), p.namespace, p.name()).String(), nbdb.Rows{}).Ports {
		return strings.Join(port.Addresses, " "), settingsIn(zone, nbrows.NetworkIn(port.ExternalIDs))
	}
	return "", netsettings.Settings{}
}

// settingsIn returns the settings on a network's switch in a zone.
func settingsIn(zone *bench, network string) netsettings.Settings {
	k := rowgroup.Network(network)
	return nbrows.Summarize(k, zone.db.Rows(k.String(), nbdb.Rows{})).Settings()
}

func (c *zonedCluster) portHasAddress(p *clusterPod) bool {
	addresses, _ := c.switchOfPort(p)
	return slices.Contains(strings.Fields(addresses), p.addr.Addr().String())
}

// subnetOfPort returns the subnet from which the server would answer a pod, or the zero Prefix if the pod can't reach it.
func (c *zonedCluster) subnetOfPort(p *clusterPod) netip.Prefix {
	switch addresses, s := c.switchOfPort(p); {
	case addresses == "" || p.conf == nil || s.Topology != netsettings.Of(p.conf).Topology:
		return netip.Prefix{}
	case s.Topology == podnet.TopologyLayer3:
		return maps.Collect(s.SubnetsByNode())[p.node]
	case s.Topology == podnet.TopologyLayer2:
		return netip.MustParsePrefix(s.Subnet)
	}
	return vlanSubnet
}
