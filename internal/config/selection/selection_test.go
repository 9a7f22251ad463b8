// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package selection

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func annotationWith(fields string) string {
	return strings.TrimSuffix(`[{"name":"lan",`+fields, ",") + "}]"
}

// elementWith returns the element that selects the network lan and has further fields.
func elementWith(fields string) Element {
	return Parse(map[string]string{podnet.SelectionAnnotation: annotationWith(fields)}, "shop").Elements()[0]
}

// matches reports whether got contains want, or both are empty.
func matches(got, want string) bool { return strings.Contains(got, want) && (want != "" || got == "") }

func TestCheck(t *testing.T) {
	for fields, want := range map[string]string{
		`"namespace":"a","mac":"02:00:00:00:00:01","interface":"pod1","cni-args":null`: "",
		`"IPs":["192.0.2.1"],"default-route":null,"bandwidth":{"ingressRate":1}`:       "",
		`"ip":"192.0.2.1"`:                `error: unknown field "ip": did you mean "ips"?`,
		`"ipAddress":"192.0.2.1"`:         `did you mean "ips"`,
		`"macAddress":""`:                 `did you mean "mac"`,
		`"defaultRoute":[]`:               `did you mean "default-route"`,
		`"namepsace":"a"`:                 `did you mean "namespace"`,
		`"ips":[],"IPS":[]`:               `error: duplicate field "ips"`,
		`"name":"wan"`:                    `error: duplicate field "name"`,
		`"mtu":1400`:                      `unknown field "mtu" is ignored`,
		`"ipam-claim-reference":"vm.lan"`: `"ipam-claim-reference" is ignored`,
		`"default-route":[ ]`:             `"default-route" is empty`,
		strings.Repeat(`"color":1,`, 20):  "and 12 more",
	} {
		ignored, err := elementWith(fields).Check()
		got := strings.Join(ignored, "; ")
		if err != nil {
			got = "error: " + err.Error()
		}
		if !matches(got, want) {
			t.Errorf("Check(%s) = %q, want %q", fields, got, want)
		}
	}
}

func TestRequestedAddress(t *testing.T) {
	const bare, prefixed = "{192.0.2.9 invalid Prefix}", "{192.0.2.9 192.0.2.9/24}"
	for _, test := range []struct{ fields, config, arg, want string }{
		{`"ips":[]`, `{"args":7}`, "", "{invalid IP invalid Prefix} <nil>"},
		{`"ips":["192.0.2.9"]`, "", "", bare},
		{`"IPs":["192.0.2.9/24"]`, `{"runtimeConfig":{"ips":["192.0.2.9/24"]}}`, "192.0.2.9", prefixed},
		{`"ips":["192.0.2.9"]`, "", "192.0.2.9/24", prefixed},
		{`"cni-args":{"ips":["192.0.2.9"]}`, "", "", bare},
		{"", `{"runtimeConfig":{"ips":["192.0.2.9"]}}`, "", bare},
		{"", `{"args":{"cni":{"ips":["192.0.2.9"]}}}`, "", bare},
		{"", "", "192.0.2.9", bare},
		{`"ips":["192.0.2.9"]`, "", "192.0.2.8", `field ips is ["192.0.2.9"], but IP in CNI_ARGS is ["192.0.2.8"]`},
		{`"ips":["192.0.2.9/24"]`, "", "192.0.2.9/25", "but IP in CNI_ARGS"},
		{"", "", "192.0.2.9,192.0.2.8", "one IPv4 address"},
		{`"ips":"192.0.2.9"`, "", "", `field ips: invalid value "192.0.2.9": must be a list`},
		{`"ips":[9]`, "", "", "must be a list"},
		{`"ips":[null]`, "", "", "must be an IP address"},
		{`"ips":["192.0.2.9/33"]`, "", "", "must be an IP address"},
		{`"ips":["192.0.2.9","2001:db8::9/64"]`, "", "", "IPv6"},
		{`"ips":["224.0.0.1"]`, "", "", "of a host"},
		{`"ips":["0.0.0.1"]`, "", "", "of a host"},
	} {
		runtime := nadconfig.ReadCall([]byte(test.config), "ours").Runtime
		got := fmt.Sprint(elementWith(test.fields).RequestedAddress(runtime, test.arg))
		if !matches(got, test.want) {
			t.Errorf("%+v: got %s", test, got)
		}
	}
}

func TestUnserved(t *testing.T) {
	const (
		alone    = `{"plugins":[{"type":"ours","capabilities":{"bandwidth":true}}]}`
		chain    = `{"plugins":[{"type":"ours"},{"type":"bandwidth","capabilities":{"bandwidth":true,"portMappings":false}}]}`
		limit    = `"bandwidth":{"ingressRate":1}`
		networks = podnet.SelectionAnnotation
	)
	for _, test := range []struct{ annotation, fields, config, want string }{
		{networks, limit, chain, ""},
		{networks, limit, alone, `capability "bandwidth"`},
		{networks, limit + `,"namespace":"other"`, alone, ""},
		{DefaultNetworkAnnotation, limit, chain, "default network"},
		{networks, `"portMappings":[{"hostPort":1}]`, chain, `capability "portMappings"`},
		{networks, `"infiniband-guid":"1"`, `{"type":"ours"}`, `capability "infinibandGUID"`},
		{networks, `"deviceID":"0000:03:00.2"`, alone, `capability "deviceID"`},
		{networks, `"cni-args":{"mtu":1400}`, alone, `"cni-args.mtu" is ignored`},
		{networks, `"cni-args":{"mtu":1400}`, chain, ""},
		{networks, `"cni-args":{"logicNetworkName":"a","ips":[]},"bandwidth":null`, alone, ""},
	} {
		fields := Parse(map[string]string{test.annotation: annotationWith(test.fields)}, "shop").DelegatedFields()
		config := strings.Replace(test.config, `"type":"ours"`, `"type":"ours","ipam":{"type":"dhcp"}`, 1)
		got := strings.Join(IgnoredFieldMessages(fields, "shop", "lan", nadconfig.Read("", config, "ours").OtherPlugins), "; ")
		if !matches(got, test.want) {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}

// FuzzElements checks that each selection of podnet.ParseSelections has an element, with fields if it is JSON.
func FuzzElements(f *testing.F) {
	for _, seed := range []string{"lan", "null", "[null]", ` [{"name":"a","ips":7},{"NAME":"b"}]`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, annotation string) {
		selections, _ := podnet.ParseSelections(annotation, "shop")
		elements := Parse(map[string]string{podnet.SelectionAnnotation: annotation}, "shop").Elements()
		if len(elements) != len(selections) {
			t.Errorf("%q has %d elements and %d selections", annotation, len(elements), len(selections))
		}
		isJSON := strings.HasPrefix(strings.TrimSpace(annotation), "[")
		for _, e := range elements {
			if isJSON != (e.fields.Get("name").Text != nil) {
				t.Errorf("%q: the element of %s has the fields %q", annotation, e.NADKey, e.fields.Encode())
			}
		}
	})
}
