// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/seed"
)

// nadWith returns fixture.NAD with more members in its configuration.
func nadWith(members string) string {
	return strings.Replace(fixture.NAD, `"topology"`, members+`,"topology"`, 1)
}

func nadOf(config string) string {
	return fmt.Sprintf("kind: NetworkAttachmentDefinition\nmetadata: {namespace: ns, name: net}\nspec: {config: '%s'}", config)
}

func (b *bench) wantTag(network string, want int) {
	b.t.Helper()
	if got := b.port("for the tag", podnet.LocalnetPortName(network)).TagRequest; got != want {
		b.t.Errorf("network %s has tag %d, want %d", network, got, want)
	}
}

func TestSampleNADs(t *testing.T) {
	pod := strings.ReplaceAll(fixture.Pod("p1", mac1, ""), "ns/net", "default/lan")
	for file, message := range map[string]string{
		"vlan-key":                 `unknown key "vlan": did you mean "vlanID"?`,
		"learn-in-ipam":            `unknown key "ipam.learn": did you mean "learn"?`,
		"trailing-comma":           "invalid JSON at line",
		"plugin-list-named-plugin": "",
	} {
		t.Run(file, func(t *testing.T) {
			nad, err := os.ReadFile("testdata/nads/" + file + ".yaml")
			if err != nil {
				t.Fatal(err)
			}
			startBench(t, func(b *bench) {
				b.wantProblem("at the start", message)
				if message == "" {
					b.wantRows("at the start", "lan_ovn_localnet_switch", "lan_ovn_localnet_port", "default.lan_ns_p1")
					b.wantTag("lan", 100)
					return
				}
				b.wantProblem("on the NAD", "default/lan: "+podevent.InvalidNetworkConfig)
				if slices.Contains(b.names(), "default.lan_ns_p1") {
					b.t.Error("the new pod has a port")
				}
			}, string(nad), pod)
		})
	}
}

func TestMistakenKeyLeavesRunningPods(t *testing.T) {
	right := nadWith(`"vlanID":310`)
	for old, typo := range map[string]string{"vlanID": "vlan", "topology": "topolgy", "ipam": "ipma", `"name"`: `"nmae"`, "}}": "},}"} {
		t.Run(typo, func(t *testing.T) {
			startBench(t, func(b *bench) {
				before := b.db.String()
				b.change(strings.Replace(right, old, typo, 1))
				b.change(fixture.Pod("p2", mac2, ""))
				b.stop()
				b.start()
				b.wantProblem("with the typo", podevent.InvalidNetworkConfig)
				if d := cmp.Diff(before, b.db.String()); d != "" {
					b.t.Errorf("the typo has changed rows (-before +after):\n%s", d)
				}
				b.change(right)
				b.wantNetworkAnd("after the correction", port1, "ns.net_ns_p2")
				b.wantProblem("after the correction", "")
			}, right, fixture.Pod("p1", mac1, "192.0.2.1/24"))
		})
	}
}

func TestMisspeltTypeLeavesRunningPods(t *testing.T) {
	const policy = `
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata: {namespace: ns, name: closed, annotations: {k8s.v1.cni.cncf.io/policy-for: net}}
spec: {podSelector: {}}
`
	for old, typo := range map[string]string{"overlay": "overlai", "dhcp": "dchp"} {
		t.Run(typo, func(t *testing.T) {
			startBench(t, func(b *bench) {
				before := b.db.String()
				b.change(strings.Replace(fixture.NAD, old, typo, 1))
				b.stop()
				b.start()
				b.wantProblem("with the typo", podevent.NetworkUnusable)
				if d := cmp.Diff(before, b.db.String()); d != "" {
					b.t.Errorf("the typo has changed rows (-before +after):\n%s", d)
				}
			}, fixture.NAD, policy, fixture.Pod("p1", mac1, "192.0.2.1/24"), fixture.VM("p2", mac2, "192.0.2.2/24", podnet.StateBound))
		})
	}
}

func TestMistakenKeyWithEmptyDatabase(t *testing.T) {
	startBench(t, func(b *bench) {
		b.wantNetworkAnd("for a pod and a guest that run", port1, "ns.net_ns_p2")
		b.wantTag("net", 310)
	}, nadWith(`"vlan":310`), fixture.Pod("p1", mac1, "192.0.2.1/24"), fixture.VM("p2", mac2, "192.0.2.2/24", podnet.StateOpen))
}

func TestMistakenKeyLeavesUntaggedNetwork(t *testing.T) {
	startBench(t, func(b *bench) {
		b.change(nadWith(`"vlan":310`))
		b.wantTag("net", 0)
		b.change(nadWith(`"vlanID":310`))
		b.wantTag("net", 310)
	}, fixture.NAD, fixture.Pod("p1", mac1, "192.0.2.1/24"))
}

func TestMistakenNADYieldsToCorrectOne(t *testing.T) {
	startBench(t, func(b *bench) {
		b.change(strings.NewReplacer("namespace: ns", "namespace: other", "ns/net", "other/net").Replace(nadWith(`"vlanID":310`)))
		b.wantTag("net", 310)
	}, nadWith(`"vlan":7`))
}

func TestUnknownKeyOnlyWarns(t *testing.T) {
	startBench(t, func(b *bench) {
		b.wantNetworkAnd("with unknown keys", port1)
		b.wantProblem("with unknown keys", podevent.UnknownNetworkConfigKey+`: network configuration: these keys have no effect: "bridge", "comment"`)
	}, nadWith(`"bridge":"br0","comment":"c"`), fixture.Pod("p1", mac1, ""))
}

func TestNetworkKeepsPluginNameUntilEmpty(t *testing.T) {
	const plugin = `{"name":"first","type":"ovn-k8s-cni-overlay","netAttachDefName":"ns/net","topology":"localnet","ipam":{"type":"dhcp"}}`
	startBench(t, func(b *bench) {
		before := b.db.String() // as the first release wrote them for the list below
		b.stop()
		b.m.set(t, nadOf(`{"name":"net","plugins":[`+plugin+`]}`))
		b.start()
		if d := cmp.Diff(before, b.db.String()); d != "" {
			t.Errorf("the upgrade has changed rows (-before +after):\n%s", d)
		}
		b.change(fixture.Pod("p2", mac2, ""))
		b.wantRows("with a second pod", "first_ovn_localnet_switch", "first_ovn_localnet_port", port1, "ns.net_ns_p2")
		b.m.remove(object.KindPod, "ns/p1")
		b.m.remove(object.KindPod, "ns/p2")
		b.wantNetworkAnd("without pods")
	}, nadOf(plugin), fixture.Pod("p1", mac1, "192.0.2.1/24"))
}

type jsonObject = map[string]any

// validConfig returns a configuration with all settings, and the objects in it.
func validConfig(asList bool) (whole jsonObject, objects []jsonObject) {
	provide := jsonObject{"option": "host-name", "value": "v", "fromArg": "K8S_POD_NAME"}
	request := jsonObject{"option": "routers", "skipDefault": true}
	ipam := jsonObject{
		"type": "dhcp", "release": "never", "answer": "ovn", "startWithoutLease": true, "guestClientID": "mac",
		"borrowVF": "never", "priority": 5, "ipv6": "auto", "provide": []any{provide}, "request": []any{request},
	}
	plugin := jsonObject{
		"type": DefaultPluginType, "netAttachDefName": "ns/net", "topology": "localnet", "role": "secondary",
		"physicalNetworkName": "physnet", "vlanID": 310, "mtu": 1400, "learn": "off", "allowDHCPServer": true, "ipam": ipam,
	}
	whole = plugin
	if asList {
		whole = jsonObject{"plugins": []any{plugin, jsonObject{"type": "tuning"}}}
	}
	whole["name"] = "net"
	whole["cniVersion"] = "1.0.0"
	return whole, []jsonObject{whole, plugin, ipam, provide, request}
}

func misspell(r *rand.Rand, key string) string {
	i := r.IntN(len(key) - 1)
	letter := string(rune('a' + r.IntN(26)))
	typos := []string{
		key[:i] + key[i+1:],
		key[:i] + letter + key[i:],
		key[:i] + letter + key[i+1:],
		key[:i] + key[i+1:i+2] + key[i:i+1] + key[i+2:],
		key[:i] + "_" + key[i:],
		key[:i] + strings.ToUpper(key[i:]),
		strings.ToLower(key),
		key + "s",
	}
	return typos[r.IntN(len(typos))]
}

// spoiltConfig misspells or moves one key, and returns how that is written now.
func spoiltConfig(r *rand.Rand) (config []byte, key string) {
	whole, objects := validConfig(r.IntN(2) == 0)
	from := objects[r.IntN(len(objects))]
	key = slices.Sorted(maps.Keys(from))[r.IntN(len(from))]
	value := from[key]
	delete(from, key)
	to := objects[r.IntN(len(objects))]
	if _, taken := to[key]; taken || r.IntN(2) == 0 {
		to, key = from, misspell(r, key)
	}
	to[key] = value
	config, err := json.Marshal(whole)
	if err != nil || !strings.Contains(string(config), `"`+key+`":`) {
		return spoiltConfig(r) // an object was moved into itself
	}
	return config, key
}

// TestAnyMistakenKey checks that a new pod gets the right rows, or else no port and a message that names the key.
func TestAnyMistakenKey(t *testing.T) {
	outcome := func(config []byte) (rows, problems string) {
		startBench(t, func(b *bench) {
			rows, problems = b.db.String(), b.m.reported()
		}, nadOf(string(config)), fixture.Pod("p1", mac1, ""))
		return rows, problems
	}
	whole, _ := validConfig(false)
	valid, _ := json.Marshal(whole)
	want, problems := outcome(valid)
	if problems != "" || !strings.Contains(want, port1) {
		t.Fatalf("the valid NAD has problems %q and rows\n%s", problems, want)
	}
	for seed := range uint64(seed.Count(400)) {
		config, key := spoiltConfig(rand.New(rand.NewPCG(seed, 0)))
		rows, problems := outcome(config)
		if rows != want && (strings.Contains(rows, port1) || !strings.Contains(problems, key+`"`)) {
			t.Errorf("seed %d, key %q: other rows for %s, with problems %q", seed, key, config, problems)
		}
	}
}
