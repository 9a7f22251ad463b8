// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// nadFields has the values of a NAD's editable fields. A node's name stands for the end of its item in ipam.relay.nodeSubnets.
type nadFields map[string]any

// fieldChoices lists the values that each field can get. The first is the usual one, and nil leaves the field out.
var fieldChoices = map[string][]any{
	"name":                   {"net", "other"},
	"topology":               {podnet.TopologyLayer3, podnet.TopologyLayer2, podnet.TopologyLocalnet},
	"subnets":                {"10.50.0.0/16", "10.50.0.0/15", "10.60.0.0/16"},
	"physicalNetworkName":    {"physnet", "second"},
	"vlanID":                 {7, 8, 9, -1},
	"vlan":                   {nil, 8}, // a misspelled key
	"mtu":                    {1400, 1300, 1350},
	"learn":                  {nil, "off"},
	"allowDHCPServer":        {nil, true},
	"ipam.startWithoutLease": {nil, true},
	"ipam.answer":            {nil, "ovn"},
	"ipam.ipv6":              {nil, "auto", "dhcp"},
	"relay.server":           {"10.2.0.2", "10.2.0.3"},
	"relay.address":          {"10.1.0.50/24", "10.1.0.51/24", "10.1.0.52/24"},
	"relay.nextHop":          {"10.1.0.1", "10.1.0.2"},
	"relay.nodes":            {[]string{"n2", "n1"}, []string{"n3"}, []string{"n1", "n2"}},
	"relay.tunnelKey":        {nil, podnet.MinTunnelKey},
	"n1":                     {"1.0/24", "4.0/24", "4.0/23", "1.0/25", "2.0/24", nil},
	"n2":                     {"2.0/24", "6.0/24", "2.0/23", "5.0/24", nil},
	"n3":                     {nil, "3.0/24", "8.0/24", "4.0/24", "3.0/244"},
}

// nadIn returns the NAD "net" of a namespace. The namespaces' NADs have the order of their names as that of their ages.
func (f nadFields) nadIn(namespace string) string {
	nodeSubnets := map[string]string{}
	relay := map[string]any{"nodeSubnets": nodeSubnets}
	ipam := map[string]any{"type": "dhcp", "relay": relay}
	config := map[string]any{"type": DefaultPluginType, "netAttachDefName": namespace + "/net", "ipam": ipam}
	for field, value := range f {
		switch parent, key, _ := strings.Cut(field, "."); {
		case value == nil:
		case slices.Contains(zoneNames, field):
			nodeSubnets[field] = f["subnets"].(string)[:len("10.50.")] + value.(string)
		case parent == "relay":
			relay[key] = value
		case parent == "ipam":
			ipam[key] = value
		default:
			config[field] = value
		}
	}
	switch f["topology"] {
	case podnet.TopologyLocalnet:
		delete(config, "subnets")
		delete(ipam, "relay")
	case podnet.TopologyLayer2:
		delete(relay, "nodeSubnets")
	}
	text, _ := json.Marshal(config) // plain values can't fail to marshal
	return fmt.Sprintf("kind: NetworkAttachmentDefinition\nmetadata: {namespace: %s, name: net, creationTimestamp: '2000-01-01T00:00:%02dZ'}\nspec: {config: '%s'}",
		namespace, namespace[0]-'a', text)
}

func usualFields() nadFields {
	f := nadFields{}
	for field, choices := range fieldChoices {
		f[field] = choices[0]
	}
	return f
}

// history is what happens to a cluster whose NADs are all alike at first.
type history struct {
	topology   string
	namespaces []string
	steps      []historyStep
}

type historyStep struct {
	text string
	do   func(c *zonedCluster, nads map[string]nadFields)
}

// generateHistory edits only a few fields, so that one of them changes several times. Most of its pods are on n1, and one controller
// is stopped for a good part of it.
func generateHistory(seed uint64) history {
	random := rand.New(rand.NewPCG(seed, 0))
	h := history{
		topology:   oneOf(random, podnet.TopologyLocalnet, podnet.TopologyLayer2, podnet.TopologyLayer3, podnet.TopologyLayer3),
		namespaces: []string{"a", "b", "c"}[:oneOf(random, 1, 1, 2, 2, 3)],
	}
	all := slices.Sorted(maps.Keys(fieldChoices))
	fields := []string{oneOf(random, "topology", "subnets", "vlanID", "name", oneOf(random, all...), oneOf(random, all...))}
	if h.topology == podnet.TopologyLayer3 && random.IntN(3) > 0 {
		fields = []string{"n1"}
	}
	for random.IntN(2) == 0 {
		fields = append(fields, oneOf(random, oneOf(random, all...), oneOf(random, zoneNames...)))
	}
	var pods []clusterPod
	for range 3 + random.IntN(12) {
		h.steps = append(h.steps, h.randomStep(random, fields, &pods))
	}
	h.steps = slices.Insert(h.steps, random.IntN(len(h.steps)/2), controllerStep(oneOf(random, zoneNames...), false))
	return h
}

// randomStep adds the pod that the step creates to pods.
func (h history) randomStep(random *rand.Rand, fields []string, pods *[]clusterPod) historyStep {
	namespace := oneOf(random, h.namespaces...)
	withPod := func(text string, do func(*zonedCluster, *clusterPod)) historyStep {
		name := new(oneOf(random, *pods...)).name()
		return historyStep{fmt.Sprintf(text, name), func(c *zonedCluster, _ map[string]nadFields) {
			if p := c.pods[name]; p != nil {
				do(c, p)
			}
		}}
	}
	switch n := random.IntN(20); {
	case n < 8:
		field := oneOf(random, fields...)
		return editStep(oneOf(random, h.namespaces, []string{namespace}), field, oneOf(random, fieldChoices[field]...))
	case n < 13, n < 17 && len(*pods) == 0:
		pod := clusterPod{number: len(*pods) + 1, namespace: namespace, node: oneOf(random, "n1", "n1", "n1", "n2", "n3")}
		*pods = append(*pods, pod)
		return podStep(pod, random.IntN(3) > 0)
	case n == 13:
		return withPod("pod %s gets its lease, if it can", (*zonedCluster).lease)
	case n == 14:
		return withPod("pod %s retries, unless it runs", (*zonedCluster).retry)
	case n < 17:
		return withPod("pod %s is deleted", (*zonedCluster).remove)
	case n < 19:
		return controllerStep(oneOf(random, zoneNames...), random.IntN(3) > 0)
	}
	return historyStep{"the NAD in " + namespace + " is deleted", func(c *zonedCluster, _ map[string]nadFields) {
		c.api.remove(object.KindNAD, namespace+"/net")
	}}
}

func controllerStep(zone string, starts bool) historyStep {
	if starts {
		return historyStep{"the controller of " + zone + " starts", func(c *zonedCluster, _ map[string]nadFields) { c.start(zone) }}
	}
	return historyStep{"the controller of " + zone + " stops", func(c *zonedCluster, _ map[string]nadFields) { c.stop(zone) }}
}

// editStep applies the NADs of some namespaces one after the other, as kubectl or a ClusterUserDefinedNetwork would.
func editStep(namespaces []string, field string, value any) historyStep {
	return historyStep{fmt.Sprintf("%s becomes %v in %v", field, value, namespaces), func(c *zonedCluster, nads map[string]nadFields) {
		for _, namespace := range namespaces {
			nads[namespace][field] = value
			c.api.set(c.t, nads[namespace].nadIn(namespace))
			c.settle()
		}
	}}
}

// podStep creates a pod. If the server doesn't answer, a second replica waits with it, so that their retries overlap.
func podStep(pod clusterPod, isAnswered bool) historyStep {
	text := fmt.Sprintf("pod %s is created in %s on %s; the server answers: %v", pod.name(), pod.namespace, pod.node, isAnswered)
	return historyStep{text, func(c *zonedCluster, _ map[string]nadFields) {
		p := new(pod)
		c.beginAdd(p)
		c.settle()
		if isAnswered {
			c.lease(p)
			return
		}
		replica := pod
		replica.number += 100
		c.beginAdd(&replica)
	}}
}

func (h history) String() string {
	lines := []string{fmt.Sprintf("The namespaces %v have a NAD of one %s network.", h.namespaces, h.topology)}
	for i, step := range h.steps {
		lines = append(lines, fmt.Sprintf("%2d. %s", i+1, step.text))
	}
	return strings.Join(lines, "\n")
}
