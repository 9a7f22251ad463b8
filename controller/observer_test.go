// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/staticrange"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/seed"
)

// visible matches the events that leave no port with an unusable NAD or annotation. Only its row says what such a port has.
var visible = regexp.MustCompile(`kind: Node|^- (Pod|Node) |uid: uid-p`)

var waiting = regexp.MustCompile(`("ip_addresses":null,"ipam_mode":"dhcp","dhcp":\{"state":")(open|bound|lost)?`)

// TestObserverAgreesWithRows changes pods and nodes at random. An address that an Observer gives a pod must be on the
// pod's port, and an Observer that has seen all changes must say what a new one says.
func TestObserverAgreesWithRows(t *testing.T) {
	const nad = `
kind: NetworkAttachmentDefinition
metadata: {namespace: a, name: %[1]s}
spec: {config: '{"name":"red","type":"ovn-k8s-cni-overlay","netAttachDefName":"a/%[1]s","topology":"localnet","ipam":{"type":"dhcp","ipv6":"auto"}}'}
`
	const ranges = `[{network: red, range: 192.0.2.2, subnet: 192.0.2.0/24, namespaces: [a]}, {network: red, range: "2001:db8::1", subnet: "2001:db8::/64", namespaces: [a]}]`
	parsed, err := staticrange.ParseFlag(ranges)
	if err != nil {
		t.Fatal(err)
	}
	options := derive.Options{PluginType: DefaultPluginType, StaticRanges: parsed}
	checked := 0
	count := seed.Count(*sequences)
	for seed := range uint64(count / 3) {
		sb := &southboundFake{}
		configure := func(cfg *Config, m *memory) { cfg.AnnotatePod, cfg.StaticRanges = m.annotatePod, ranges }
		(&bench{configure: configure, prepare: sb.use}).run(t, func(b *bench) {
			w := newWorld(rand.New(rand.NewPCG(seed, 2)), sb)
			following := derive.NewObserver(options)
			var events []string
			for range 40 {
				event := w.event(b)
				b.db.refuseNoGroup()
				if !visible.MatchString(event) {
					continue
				}
				// A pod that still waits for its first lease can't have kept a pod with a lease from its port.
				event = waiting.ReplaceAllString(event, "${1}lost")
				events = append(events, event)
				b.change(event)
				time.Sleep(time.Minute + time.Millisecond)
				synctest.Wait()
				fresh := derive.NewObserver(options)
				b.show(following)
				b.show(fresh)
				for _, pod := range []string{"p1", "p2", "p3"} {
					got := following.Attachments("a/" + pod)
					if want := fresh.Attachments("a/" + pod); !reflect.DeepEqual(got, want) {
						t.Fatalf("seed %d: %s has %v, but to a new Observer %v, after:\n%s", seed, pod, got, want, strings.Join(events, "\n---\n"))
					}
					for _, a := range got {
						checked++
						if !a.Doubtful && !hasAddresses(b.db.All().Ports, podnet.PortName(a.NAD, "a", pod), podnet.Texts(a.Addrs)) {
							t.Fatalf("seed %d: the port of %s lacks %v:\n%s\nafter:\n%s", seed, pod, a, nbdb.Rows{Ports: b.db.All().Ports}, strings.Join(events, "\n---\n"))
						}
					}
				}
			}
		}, fmt.Sprintf(nad, "red"), fmt.Sprintf(nad, "blue"))
	}
	if checked < count {
		t.Errorf("only %d attachments had addresses", checked)
	}
}

// show gives an Observer the objects that world.event changes.
func (b *bench) show(o *derive.Observer) {
	for _, name := range []string{"red", "blue"} {
		o.SetNAD("a/"+name, b.m.Object(object.KindNAD, "a", name))
	}
	for _, name := range []string{"n1", "n2"} {
		o.SetNode(name, b.m.Node(name))
	}
	for _, name := range []string{"p1", "p2", "p3"} {
		o.SetPod("a/"+name, b.m.Pod("a", name))
	}
	o.Update(time.Now())
}

func hasAddresses(ports []nbdb.Port, name string, addrs []string) bool {
	i := slices.IndexFunc(ports, func(p nbdb.Port) bool { return p.Name == name })
	if i < 0 {
		return false
	}
	has := strings.Fields(strings.Join(ports[i].Addresses, " "))
	return !slices.ContainsFunc(addrs, func(a string) bool { return !slices.Contains(has, a) })
}

// An Observer can't tell which layer2 networks are served, so it relies on the controller's report.
func TestObserverOmitsPodWithARoutersMAC(t *testing.T) {
	(&bench{configure: withAnnotations}).run(t, func(b *bench) {
		o := derive.NewObserver(derive.Options{PluginType: DefaultPluginType})
		o.SetNAD("ns/net", b.m.Object(object.KindNAD, "ns", "net"))
		wantAttachments := func(when string, want int) {
			t.Helper()
			synctest.Wait()
			o.SetPod("ns/p1", b.m.Pod("ns", "p1"))
			o.Update(time.Now())
			if got := o.Attachments("ns/p1"); len(got) != want {
				t.Errorf("%s: the pod has %v, want %d attachments", when, got, want)
			}
		}
		wantAttachments("at first", 1)
		b.change(overlayBeside("blue", `"vlanID":7,`, ""))
		wantAttachments("beside the router", 0)
		b.change("- NetworkAttachmentDefinition ns/blue")
		wantAttachments("without the router", 1)
	}, fixture.NAD, fixture.Pod("p1", "0a:58:0a:01:00:32", "10.1.0.7/24"))
}
