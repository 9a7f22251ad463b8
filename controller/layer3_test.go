// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nodesubnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// layer3NAD returns overlayNAD with topology layer3. Its first gateway node is n2.
func layer3NAD(nodeSubnets string) string {
	return strings.NewReplacer(`"layer2"`, `"layer3"`, `"nodes"`, `"nodeSubnets":{`+nodeSubnets+`},"nodes"`).Replace(overlayNAD)
}

const twoSubnets = `"n1":"192.0.2.0/27","n3":"192.0.2.64/27"`

var threeNodes = strings.Join([]string{nodeWithID(1, "True"), nodeWithID(2, "True"), nodeWithID(3, "True")}, "\n---\n")

// podOfN1 runs on node n1.
var podOfN1 = fixture.Pod("p1", "0a:00:00:00:00:01", "192.0.2.7/27")

func (b *bench) wantRoutes(when string, want ...string) {
	b.t.Helper()
	synctest.Wait()
	var got []string
	for _, r := range b.db.All().StaticRoutes {
		got = append(got, r.Prefix+" "+r.NextHop)
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		b.t.Errorf("%s, the zone has the routes %q, want %q", when, got, want)
	}
}

func TestLayer3NeedsZones(t *testing.T) {
	startBenchInZone(t, "", func(b *bench) {
		b.wantRows("with central databases")
		b.wantProblem("with central databases", `topology "layer3" needs OVN databases on each node`)
	}, layer3NAD(twoSubnets), threeNodes)
}

func TestLayer3RoutesFollowNodes(t *testing.T) {
	startBenchInZone(t, "n3", func(b *bench) {
		b.wantRoutes("at first", "0.0.0.0/0 169.254.0.2", "192.0.2.0/24 discard", "192.0.2.0/27 169.254.0.1")
		rows := b.db.String()
		b.change(podOfN1)
		synctest.Wait()
		if b.db.String() != rows {
			t.Errorf("the first pod of another node has changed the rows from\n%s\nto\n%s", rows, b.db)
		}
		b.change(nodeWithID(2, "Unknown"))
		b.wantRoutes("with a dead gateway node", "0.0.0.0/0 169.254.0.1", "192.0.2.0/24 discard", "192.0.2.0/27 169.254.0.1")
		b.change(layer3NAD(twoSubnets + `,"n2":"192.0.2.32/27"`))
		b.wantRoutes("with another subnet", "0.0.0.0/0 169.254.0.1", "192.0.2.0/24 discard", "192.0.2.0/27 169.254.0.1", "192.0.2.32/27 169.254.0.2")
		b.change("- Pod ns/p1")
		b.change("- NetworkAttachmentDefinition ns/net")
		b.wantRows("without the network")
	}, layer3NAD(twoSubnets), threeNodes)
}

// TestLayer3EditKeepsSubnetOfPods edits the network in the zone of the pod, and in one without pods.
func TestLayer3EditKeepsSubnetOfPods(t *testing.T) {
	for _, zone := range []string{"n1", "n2"} {
		for nad, want := range map[string]string{
			layer3NAD(`"n3":"192.0.2.64/27"`):                                         "",
			layer3NAD(`"n1":"192.0.2.32/27"`):                                         "nodeSubnets[n1] can't be 192.0.2.32/27, because pods on that node have leases in 192.0.2.0/27",
			layer3NAD(`"n1":"192.0.2.0/28"`):                                          "nodeSubnets[n1] can't be 192.0.2.0/28",
			layer3NAD(`"n1":"192.0.2.0/25"`):                                          "",
			strings.Replace(layer3NAD(twoSubnets), "192.0.2.0/24", "192.0.2.0/23", 1): "subnets from 192.0.2.0/24 to 192.0.2.0/23",
		} {
			startBenchInZone(t, zone, func(b *bench) {
				b.wantRouters("at first", 1)
				b.change(nad)
				b.wantProblem("in zone "+zone, want)
				b.wantRouters("after the edit", 1)
				if subnet := maps.Collect(settingsIn(b, "net").SubnetsByNode())["n1"]; subnet.Addr().String() != "192.0.2.0" || subnet.Bits() > 27 {
					t.Errorf("in zone %s, the pod's node has the subnet %s", zone, subnet)
				}
				b.change("- Pod ns/p1")
				b.wantProblem("without the pod", "")
			}, layer3NAD(twoSubnets), threeNodes, podOfN1)
		}
	}
}

// TestLayer3AddressMustFitNode gives the only pod of n1 an address from the scope of n3, which has no pods.
func TestLayer3AddressMustFitNode(t *testing.T) {
	withZonedCluster(t, func(c *zonedCluster) {
		c.api.set(c.t, fixture.Pod("p1", "0a:00:00:00:00:01", "192.0.2.70/27"))
		c.settle()
		c.zones["n1"].wantProblem("with an address of n3", "it is outside the subnet of node n1, 192.0.2.0/27")
		c.zones["n2"].wantRoutes("with an address of n3", "0.0.0.0/0 10.1.0.1", "192.0.2.0/24 discard", "192.0.2.0/27 169.254.0.1", "192.0.2.64/27 169.254.0.3")
	}, layer3NAD(twoSubnets))
}

// TestLayer3NodeOfAnotherNAD wants the node, and the Services, to learn of a subnet that the pod's own NAD lacks.
func TestLayer3NodeOfAnotherNAD(t *testing.T) {
	(&bench{zone: "n1", configure: withAnnotations}).run(t, func(b *bench) {
		b.wantProblem("without a subnet", "NoNodeSubnet")
		b.change(renamedNAD(layer3NAD(twoSubnets), "second"))
		b.wantProblem("with the other NAD", "")
		if got := nodesubnet.In(b.m.Pod("ns", "p1").Annotations[podnet.Annotation], "ns/net"); got.String() != "192.0.2.0/27" {
			t.Errorf("the entry has the subnet %s", got)
		}
		b.change(podOfN1)
		o := derive.NewObserver(derive.Options{PluginType: DefaultPluginType})
		o.SetNAD("ns/net", b.m.Object("NetworkAttachmentDefinition", "ns", "net"))
		o.SetPod("ns/p1", b.m.Pod("ns", "p1"))
		o.Update(time.Now())
		if got := fmt.Sprint(o.Attachments("ns/p1")); !strings.Contains(got, "192.0.2.7") {
			t.Errorf("an Observer has the attachments %s", got)
		}
	}, layer3NAD(`"n3":"192.0.2.64/27"`), threeNodes, fixture.Pod("p1", "0a:00:00:00:00:01", ""))
}

// TestLayer3OutlastsLossOfRows erases a zone's database while only the pod's record says what the network is like.
func TestLayer3OutlastsLossOfRows(t *testing.T) {
	for name, change := range map[string]string{
		"deleted":  "- NetworkAttachmentDefinition ns/net",
		"invalid":  edited(layer3NAD(twoSubnets), `"vlanID":7`, `"vlanID":-1`),
		"mistyped": layer3NAD(`"n1":"none"`),
		"rejected": layer3NAD(`"n1":"192.0.2.32/27"`),
	} {
		t.Run(name, func(t *testing.T) {
			(&bench{zone: "n1", configure: withAnnotations}).run(t, func(b *bench) {
				b.change(change)
				b.erase(true)
				b.wantRoutes("after the loss", "0.0.0.0/0 169.254.0.2", "192.0.2.0/24 discard")
				if port := b.port("after the loss", port1); !slices.Equal(port.Addresses, []string{"0a:00:00:00:00:01 192.0.2.7"}) {
					t.Errorf("the pod's port has the addresses %q", port.Addresses)
				}
				b.change(layer3NAD(twoSubnets))
				b.wantProblem("with the NAD as it was", "")
				b.wantRoutes("with the NAD as it was", "0.0.0.0/0 169.254.0.2", "192.0.2.0/24 discard", "192.0.2.64/27 169.254.0.3")
			}, layer3NAD(twoSubnets), threeNodes, podOfN1)
		})
	}
}

// TestLayer3RecordsOfOtherZones has a zone without pods rebuild its routes from the records of two other zones.
func TestLayer3RecordsOfOtherZones(t *testing.T) {
	var pods []string
	podOfN3 := edited(fixture.Pod("p3", "0a:00:00:00:00:03", "192.0.2.70/27"), "nodeName: n1", "nodeName: n3")
	for _, p := range []struct{ zone, name, pod string }{{"n1", "p1", podOfN1}, {"n3", "p3", podOfN3}} {
		(&bench{zone: p.zone, configure: withAnnotations}).run(t, func(b *bench) {
			b.change("- NetworkAttachmentDefinition ns/net")
			pod := b.m.Pod("ns", p.name).DeepCopy()
			pod.Kind = "Pod"
			text, err := json.Marshal(pod)
			if err != nil {
				b.t.Fatal(err)
			}
			pods = append(pods, string(text))
		}, layer3NAD(twoSubnets), threeNodes, p.pod)
	}
	startBenchInZone(t, "n2", func(b *bench) {
		b.wantRoutes("without a NAD", "0.0.0.0/0 10.1.0.1", "192.0.2.0/24 discard", "192.0.2.0/27 169.254.0.1", "192.0.2.64/27 169.254.0.3")
	}, append(pods, threeNodes)...)
}

// TestLayer3SecondNADOutlastsLossOfRows has a NAD with more subnets than the record of the other NAD's pod.
func TestLayer3SecondNADOutlastsLossOfRows(t *testing.T) {
	second := strings.NewReplacer("name: net}", "name: second}", `"ns/net"`, `"ns/second"`).Replace(layer3NAD(twoSubnets))
	(&bench{zone: "n1", configure: withAnnotations}).run(t, func(b *bench) {
		b.change("- NetworkAttachmentDefinition ns/net")
		b.erase(true)
		b.wantRoutes("after the loss", "0.0.0.0/0 169.254.0.2", "192.0.2.0/24 discard", "192.0.2.64/27 169.254.0.3")
		if got := b.m.reported(); strings.Contains(got, "ConflictingNetworkConfig") {
			t.Errorf("the remaining NAD is rejected:\n%s", got)
		}
	}, layer3NAD(twoSubnets), second, threeNodes, podOfN1)
}

func TestLayer3NodeWithoutSubnet(t *testing.T) {
	startBenchInZone(t, "n1", func(b *bench) {
		b.wantProblem("with a pod", "node n1 has no subnet")
	}, layer3NAD(`"n3":"192.0.2.64/27"`), threeNodes, fixture.Pod("p1", "0a:00:00:00:00:01", ""))
}

func TestLayer3AnswerNamesUnknownNodes(t *testing.T) {
	for subnets, want := range map[string][]string{twoSubnets: nil, twoSubnets + `,"m2":"192.0.2.32/27"`: {"m2"}} {
		startBenchInZone(t, "n1", func(b *bench) {
			b.wantRouters("at first", 1)
			answer := b.loop.answer(b.db, evidence.Question{Namespace: "ns", Pod: evidence.NoPod, NADKey: "ns/net", Network: &evidence.NetworkQuestion{Name: "net"}})
			if got := answer.Network.UnknownNodes; !slices.Equal(got, want) {
				t.Errorf("got the unknown nodes %q, want %q", got, want)
			}
		}, layer3NAD(subnets), threeNodes)
	}
}
