// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nadconfig

import (
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"unicode"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plugintype"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	base = `"type":"ovn-k8s-cni-overlay","netAttachDefName":"default/lan","topology":"localnet"`
	dhcp = `"ipam":{"type":"dhcp"}`
)

func single(members string) string {
	return `{"cniVersion":"1.0.0","name":"lan",` + base + `,` + members + `}`
}

func list(beside, members, next string) string {
	return `{"cniVersion":"1.0.0","name":"lan",` + beside + `"plugins":[{` + base + `,` + members + `},{` + next + `"type":"tuning"}]}`
}

var readCases = []struct {
	name, config     string
	refusal, warning string
	vlan             int // -1 for an invalid configuration
}{
	{name: "valid", config: single(`"vlanID":7,` + dhcp), vlan: 7},
	{name: "other case", config: single(`"vlanId":7,"IPAM":{"Type":"dhcp"}`), vlan: 7},
	{name: "values of a CUDN", config: strings.Replace(single(`"role":"Secondary",`+dhcp), `"localnet"`, `"Localnet "`, 1)},
	{name: "other role of a CUDN", config: single(`"role":"Primary",` + dhcp), refusal: `role: Invalid value`, vlan: -1},
	{name: "harmless keys", config: single(`"logFile":"f","logfile-maxsize":0,"pciBusID":"p","capabilities":{"mac":true},"args":{"cni":{"learn":1}},"joinSubnet":"","ipam":{"type":"dhcp","daemonSocketPath":"/s"}`)},
	{name: "keys of another plugin", config: list(`"disableCheck":true,`, dhcp, `"mtu":1400,"promisc":true,`)},
	{name: "unknown keys", config: single(`"bridge":"br0","joinSubnet":"x","ipam":{"type":"dhcp","gateway":"g"}`), warning: `"bridge", "joinSubnet", "ipam.gateway"`},
	{name: "repeated value", config: single(`"vlan":7,"vlanID":7,"vlanID":7,` + dhcp), warning: `"vlan"`, vlan: 7},
	{name: "default value", config: single(`"vlan":0,` + dhcp), warning: `"vlan"`},
	{name: "vlan", config: single(`"vlan":310,` + dhcp), refusal: `unknown key "vlan": did you mean "vlanID"?`},
	{name: "vlan of a CUDN", config: single(`"vlan":{"mode":"Access"},` + dhcp), refusal: `unknown key "vlan": did you mean "vlanID"?`},
	{name: "alias", config: single(`"physnet":"p",` + dhcp), refusal: `"physnet": did you mean "physicalNetworkName"?`},
	{name: "learn in ipam", config: single(`"ipam":{"type":"dhcp","learn":"all"}`), refusal: `"ipam.learn": did you mean "learn"?`},
	{name: "answer outside ipam", config: single(`"answer":"ovn",` + dhcp), refusal: `"answer": did you mean "ipam.answer"?`},
	{name: "path as key", config: single(`"ipam.answer":"ovn",` + dhcp), refusal: `"ipam.answer": did you mean "answer" inside "ipam"?`},
	{name: "in an option", config: single(`"ipam":{"type":"dhcp","provide":[{"option":"host-name","vaule":"v"}]}`), refusal: `"ipam.provide[0].vaule": did you mean "ipam.provide[0].value"?`},
	{name: "in an unknown object", config: single(`"localnet":{"vlanID":7},` + dhcp), refusal: `"localnet.vlanID": did you mean "vlanID"?`, warning: `"localnet"`},
	{name: "misspelt ipam", config: single(`"ipma":{"type":"dhcp"}`), refusal: `"ipma": did you mean "ipam"?`},
	{name: "beside the plugins", config: list(`"vlanID":7,`, dhcp, ""), refusal: `"vlanID": did you mean "plugins[0].vlanID"?`, vlan: 7},
	{name: "in another plugin", config: list("", dhcp, `"vlanID":7,`), refusal: `"plugins[1].vlanID": did you mean "plugins[0].vlanID"?`},
	{name: "twice", config: single(`"vlanID":7,"vlanid":8,` + dhcp), refusal: `key "vlanID" is set twice`, vlan: 8},
	{name: "trailing comma", config: single(dhcp + ",\n  "), refusal: `invalid JSON at line 2, column 3`, vlan: -1},
	{name: "cut off", config: `{"cniVersion":`, refusal: `invalid JSON at line 1, column 14`, vlan: -1},
	{name: "string for a number", config: single(`"vlanID":"310",` + dhcp), refusal: `: vlanID: Invalid value: "310": must be an integer`, vlan: -1},
	{name: "string for an object", config: single(`"ipam":"dhcp"`), refusal: `: ipam: Invalid value: "dhcp": must be an object`, vlan: -1},
	{name: "boolean for a string", config: single(`"ipam":{"type":"dhcp","ipv6":true}`), refusal: `: ipam.ipv6: Invalid value: true: must be a string`, vlan: -1},
	{name: "list for an object", config: single(`"capabilities":["mac"],` + dhcp), refusal: `: capabilities: Invalid value: [...]: must be an object`, vlan: -1},
	{name: "alias with a separator", config: single(`"vlan_tag":7,` + dhcp), refusal: `"vlan_tag": did you mean "vlanID"?`},
	{name: "misspelt alias", config: single(`"vln":7,` + dhcp), refusal: `"vln": did you mean "vlanID"?`},
	{name: "alias without its separator", config: single(`"networkName":"p",` + dhcp), refusal: `did you mean "physicalNetworkName"?`},
	{name: "close to a short alias", config: single(`"uid":7,` + dhcp), warning: `"uid"`},
	{name: "other case in another plugin", config: list("", dhcp, `"vlanId":7,`), refusal: `"plugins[1].vlanId": did you mean "plugins[0].vlanID"?`},
	{name: "misspelt dhcp", config: single(`"ipam":{"type":"dchp"}`), refusal: `ipam.type: Invalid value: "dchp"`, vlan: -1},
	{name: "ipam of a CUDN", config: single(`"ipam":{"mode":"DHCP"}`), refusal: `ipam.type`, warning: `"ipam.mode"`, vlan: -1},
	{name: "typographic quotes", config: `{“name”:1}`, refusal: `column 2: invalid character U+201C '“' looking`, vlan: -1},
	{name: "no-break space", config: "{\u00a0}", refusal: `column 2: invalid character U+00A0 looking`, vlan: -1},
	{name: "MAC security enabled", config: single(`"macSecurityMode":"enabled",` + dhcp)},
	{name: "MAC security in ipam", config: single(`"ipam":{"type":"dhcp","macSecurityMode":"disabled"}`), warning: `"ipam.macSecurityMode"`},
	{name: "MAC security of a CUDN", config: single(`"macSecurity":{"mode":"Disabled"},` + dhcp), warning: `"macSecurity"`},
	{name: "DHCP", config: single(`"ipam":{"type":"DHCP"}`), refusal: `ipam.type: Invalid value: "DHCP"`, vlan: -1},
}

func TestRead(t *testing.T) {
	for _, tc := range readCases {
		t.Run(tc.name, func(t *testing.T) {
			c := Read("default/lan", tc.config, "")
			if err := c.Refusal(); (err == nil) != (tc.refusal == "") || err != nil && !strings.Contains(err.Error(), tc.refusal) {
				t.Errorf("Refusal() = %v, want %s", err, tc.refusal)
			}
			if _, got, _ := strings.Cut(c.Warning(), "no effect: "); got != tc.warning {
				t.Errorf("Warning() = %s, want %s", c.Warning(), tc.warning)
			}
			vlan := -1
			if c.Conf != nil {
				vlan = c.Conf.VLANID
			}
			if vlan != tc.vlan {
				t.Errorf("VLAN = %d, want %d", vlan, tc.vlan)
			}
		})
	}
}

func TestNetworksOfOtherPlugins(t *testing.T) {
	for _, config := range []string{
		``,
		`{"name":"lan","type":"macvlan","vlan":7,` + dhcp + `}`,
		`{"name":"lan","type":"macvlan",}`,
		`{"name":"dhcp",` + base + `,"vlan":7,"subnets":"192.0.2.0/24"}`,
		strings.Replace(single(dhcp), plugintype.OVNKubernetes, "third", 1),
	} {
		if c := Read("default/lan", config, plugintype.OVNKubernetes); c.Ours || c.Refusal() != nil || c.Warning() != "" {
			t.Errorf("Read(%s) = %+v, want it left alone", config, c)
		}
	}
}

func TestWhichDaemonsServeAType(t *testing.T) {
	for _, c := range []struct {
		daemons, written string
		want             bool
	}{
		{plugintype.OVNKubernetes, plugintype.Beside, true},
		{plugintype.Beside, plugintype.Beside, true},
		{plugintype.Beside, plugintype.OVNKubernetes, false},
		{"third", plugintype.Beside, false},
	} {
		for _, config := range []string{single(dhcp), list("", dhcp, "")} {
			config = strings.Replace(config, plugintype.OVNKubernetes, c.written, 1)
			if got := ReadCall([]byte(config), c.daemons); got.Ours != c.want || (got.Refusal() == nil) != c.want {
				t.Errorf("%+v: ReadCall(%s) = %+v", c, config, got)
			}
			if got := Read("", config+",", c.daemons); got.Ours != c.want {
				t.Errorf("%+v: with invalid JSON, Ours = %t", c, got.Ours)
			}
		}
	}
}

func TestListNamesTheNetwork(t *testing.T) {
	config := list("", `"name":"first",`+dhcp, "")
	if c := Read("default/lan", config, plugintype.OVNKubernetes); c.Conf.Name != "lan" || c.Legacy.Name != "first" {
		t.Errorf("name = %q, legacy name = %q, want lan and first", c.Conf.Name, c.Legacy.Name)
	}
}

func TestScopesHaveAllFields(t *testing.T) {
	for s, fields := range map[*objectSchema]reflect.Type{
		pluginScope:  reflect.TypeFor[podnet.NetConf](),
		ipamScope:    reflect.TypeFor[podnet.IPAM](),
		provideScope: reflect.TypeFor[podnet.ProvideOption](),
		requestScope: reflect.TypeFor[podnet.RequestOption](),
	} {
		for _, field := range reflect.VisibleFields(fields) {
			key, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			if !slices.Contains(slices.Concat(s.keys, s.accepted, []string{"", "-"}), key) {
				t.Errorf("keys.go lacks the key %q of %v", key, fields)
			}
		}
	}
}

// TestCostIsLinear compares the bytes that are allocated for a configuration and for one of eight times its size.
func TestCostIsLinear(t *testing.T) {
	repeat := strings.Repeat
	for name, members := range map[string]func(n int) string{
		"deep":    func(n int) string { return dhcp + `,"args":` + repeat(`{"a":`, n) + "1" + repeat("}", n) },
		"cut off": func(n int) string { return dhcp + `,"args":` + repeat(`{"a":`, n) },
		"invalid options": func(n int) string {
			return `"ipam":{"type":"dhcp","provide":[` + repeat(`{},`, n) + `{}]}`
		},
		"mistakes under a long key": func(n int) string {
			return dhcp + `,"` + repeat("x", 100*n) + `":{` + repeat(`"vlanID":7,`, n) + `"vlanID":7}`
		},
	} {
		allocated := func(n int) uint64 {
			config := single(members(n))
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			Read("default/lan", config, plugintype.OVNKubernetes)
			runtime.ReadMemStats(&after)
			return after.TotalAlloc - before.TotalAlloc
		}
		if small, large := allocated(200), allocated(8*200); large > 2*8*small {
			t.Errorf("%s: %d bytes for the small configuration, but %d for the large one", name, small, large)
		}
	}
}

func FuzzRead(f *testing.F) {
	for _, tc := range readCases {
		f.Add(tc.config)
	}
	f.Fuzz(func(t *testing.T, config string) {
		c := ReadCall([]byte(config), plugintype.OVNKubernetes)
		if (c.Conf == nil) == (c.Err == nil) {
			t.Errorf("Conf = %v and Err = %v, want one of them", c.Conf, c.Err)
		}
		if strings.ContainsFunc(c.Warning(), unicode.IsControl) {
			t.Errorf("Warning() = %q has a control character", c.Warning())
		}
	})
}

// Earlier versions ignored the key, so no use of it may stop new pods.
func TestMACSecurityOnlyWarns(t *testing.T) {
	for _, config := range []string{
		single(`"macSecurityMode":"disabled",` + dhcp),
		single(`"macSecurityMode":false,"colour":"red",` + dhcp),
		single(`"macSecurityMode":"enabled","macSecurityMode":"disabled",` + dhcp),
		list("", `"MACSecurityMode":"Disabled",`+dhcp, ""),
	} {
		c := Read("default/lan", config, "")
		if c.Refusal() != nil || !strings.Contains(c.Warning(), "is ignored, and MAC security stays on") {
			t.Errorf("%s: Refusal() = %v, Warning() = %q", config, c.Refusal(), c.Warning())
		}
	}
}
