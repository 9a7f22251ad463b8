// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podnet

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// valid is a configuration with a placeholder for more fields.
const valid = `{"cniVersion":"1.1.0","name":"lan","type":"ovn-k8s-cni-overlay","netAttachDefName":"ns/lan","topology":"localnet","ipam":{"type":"dhcp"}%s}`

func config(extra string) []byte {
	if extra != "" {
		extra = "," + extra
	}
	return []byte(strings.Replace(valid, "%s", extra, 1))
}

func TestParseNetConf(t *testing.T) {
	conf, err := ParseNetConf(config(`"role":"secondary","physicalNetworkName":"physnet","vlanID":7,"mtu":9000,"unknown":{"x":1},
		"ipam":{"type":"dhcp","provide":[{"option":"dhcp-client-identifier","value":"abc"},{"option":"77","value":"x","fromArg":"K8S_POD_NAME"},{"option":"60"}],"request":[{"skipDefault":true},{"option":"42"}],"priority":50}`))
	if err != nil {
		t.Fatal(err)
	}
	got := []any{conf.Name, conf.Type, conf.CNIVersion, conf.NADName, conf.PhysicalNetworkName, conf.VLANID, conf.MTU, conf.DHCP}
	want := []any{"lan", "ovn-k8s-cni-overlay", "1.1.0", "ns/lan", "physnet", 7, 9000, IPAM{
		Type:     "dhcp",
		Provide:  []ProvideOption{{Option: "dhcp-client-identifier", Value: "abc"}, {Option: "77", Value: "x", FromArg: "K8S_POD_NAME"}, {Option: "60"}},
		Request:  []RequestOption{{SkipDefault: true}, {Option: "42"}},
		Priority: 50,
	}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestParseNetConfDefaults(t *testing.T) {
	conf, err := ParseNetConf(config(""))
	if err != nil {
		t.Fatal(err)
	}
	if conf.MTU != 1500 || conf.PhysicalNetworkName != "lan" || conf.VLANID != 0 {
		t.Errorf("got MTU %d, physical network %q, VLAN %d", conf.MTU, conf.PhysicalNetworkName, conf.VLANID)
	}
}

// TestParseNetConfAcceptsUnusualValues checks that unusual values are accepted if OVN-Kubernetes accepts them.
func TestParseNetConfAcceptsUnusualValues(t *testing.T) {
	for _, test := range []struct {
		name, physical string
		mtu, want      int
	}{
		{"blank", "plant floor", 576, 576},
		{"what can't be printed", "Hof\nSüd\u200b", 65535, 65535},
		{"an MTU that no interface has", "lan", 65536, 65535},
	} {
		t.Run(test.name, func(t *testing.T) {
			conf, err := ParseNetConf(config(fmt.Sprintf(`"physicalNetworkName":%q,"mtu":%d`, test.physical, test.mtu)))
			if err != nil {
				t.Fatal(err)
			}
			if conf.PhysicalNetworkName != test.physical || conf.MTU != test.want {
				t.Errorf("got physical network %q, MTU %d", conf.PhysicalNetworkName, conf.MTU)
			}
		})
	}
}

func TestParseNetConfRefuses(t *testing.T) {
	for _, test := range []struct{ name, config, want string }{
		{"no JSON", `{"name":`, "invalid JSON at line 1, column 8"},
		{"wrong type", string(config(`"mtu":"big"`)), "mtu"},
		{"ipam is no object", string(config(`"ipam":"dhcp"`)), "ipam"},
		{"another ipam", string(config(`"ipam":{"type":"whereabouts"}`)), `ipam.type: Invalid value: "whereabouts"`},
		{"no ipam", strings.Replace(string(config("")), `{"type":"dhcp"}`, `{}`, 1), `ipam.type: Invalid value: ""`},
		{"subnets", string(config(`"subnets":"10.0.0.0/24"`)), `subnets: Invalid value: "10.0.0.0/24"`},
		{"excludeSubnets", string(config(`"excludeSubnets":"10.0.0.0/30"`)), `excludeSubnets: Invalid value: "10.0.0.0/30"`},
		{"topology", string(config(`"topology":"layer4"`)), `topology: Invalid value: "layer4"`},
		{"learn", string(config(`"learn":"some"`)), `learn: Invalid value: "some"`},
		{"role", string(config(`"role":"primary"`)), `role: Invalid value: "primary"`},
		{"persistent", string(config(`"allowPersistentIPs":true`)), "allowPersistentIPs: Invalid value: true"},
		{"device that is none", string(config(`"deviceID":"../0000:01:10.0"`)), `deviceID: Invalid value: "../0000:01:10.0"`},
		{"device in upper case", string(config(`"deviceID":"0000:3B:10.0"`)), `deviceID: Invalid value: "0000:3B:10.0"`},
		{"device without domain", string(config(`"deviceID":"01:10.0"`)), `deviceID: Invalid value: "01:10.0"`},
		{"device that can't be", string(config(`"deviceID":"0000:01:20.0"`)), `deviceID: Invalid value: "0000:01:20.0"`},
		{"NAD without namespace", string(config(`"netAttachDefName":"lan"`)), `netAttachDefName: Invalid value: "lan"`},
		{"NAD with three parts", string(config(`"netAttachDefName":"a/b/c"`)), `netAttachDefName: Invalid value: "a/b/c"`},
		{"physical network", string(config(`"physicalNetworkName":"a:b"`)), `physicalNetworkName: Invalid value: "a:b"`},
		{"physical network that OVN can't store", string(config(`"physicalNetworkName":"a\u0000b"`)), `physicalNetworkName: Invalid value: "a\x00b"`},
		{"VLAN too high", string(config(`"vlanID":4095`)), "vlanID: Invalid value: 4095"},
		{"VLAN negative", string(config(`"vlanID":-1`)), "vlanID: Invalid value: -1"},
		{"MTU too low", string(config(`"mtu":100`)), "mtu: Invalid value: 100"},
		{"MTU too high", string(config(`"mtu":65537`)), "mtu: Invalid value: 65537"},
		{"network name", string(config(`"name":"a b"`)), `name: Invalid value: "a b": must begin with`},
		{"option name", string(config(`"ipam":{"type":"dhcp","provide":[{"option":"nonsense","value":"x"}]}`)), `ipam.provide[0].option: Invalid value: "nonsense"`},
		{"option too long", string(config(`"ipam":{"type":"dhcp","provide":[{"option":"60","value":"` + strings.Repeat("x", 256) + `"}]}`)), "ipam.provide[0].value: Too long"},
		{"option that is no hexadecimal", string(config(`"ipam":{"type":"dhcp","provide":[{"option":"61","hex":"0x00"}]}`)), `ipam.provide[0].hex: Invalid value: "0x00"`},
		{"option as text and in hexadecimal", string(config(`"ipam":{"type":"dhcp","provide":[{"option":"61","value":"a","hex":"00"}]}`)), `ipam.provide[0].hex: Invalid value: "00": value and hex`},
		{"release", string(config(`"ipam":{"type":"dhcp","release":"later"}`)), `ipam.release: Unsupported value: "later"`},
		{"no identifier, but OVN answers", string(config(`"ipam":{"type":"dhcp","answer":"ovn","guestClientID":"none"}`)), `ipam.guestClientID: Invalid value: "none"`},
		{"no lease, and nothing learned", string(config(`"learn":"off","ipam":{"type":"dhcp","startWithoutLease":true}`)), `learn: Invalid value: "off"`},
		{"borrowVF", string(config(`"ipam":{"type":"dhcp","borrowVF":"no"}`)), `ipam.borrowVF: Unsupported value: "no"`},
		{"a hand-off, but OVN answers", string(config(`"ipam":{"type":"dhcp","answer":"ovn","borrowVF":"always"}`)), `ipam.borrowVF: Invalid value: "always"`},
		{"guestClientID", string(config(`"ipam":{"type":"dhcp","guestClientID":"duid"}`)), `ipam.guestClientID: Unsupported value: "duid"`},
		{"answer", string(config(`"ipam":{"type":"dhcp","answer":"later"}`)), `ipam.answer: Unsupported value: "later"`},
		{"answer to guests that choose", string(config(`"learn":"all","ipam":{"type":"dhcp","answer":"ovn"}`)), `learn: Invalid value: "all"`},
		{"option that guests don't get", string(config(`"ipam":{"type":"dhcp","answer":"ovn","request":[{"option":"42"},{"option":"67"}]}`)), `ipam.request[1].option: Invalid value: "67"`},
		{"requested option", string(config(`"ipam":{"type":"dhcp","request":[{"option":"255"}]}`)), `ipam.request[0].option: Invalid value: "255"`},
		{"IPv6 from nowhere", string(config(`"ipam":{"type":"dhcp","ipv6":"on"}`)), `ipam.ipv6: Unsupported value: "on": supported values: "off", "auto", "slaac", "dhcp"`},
		{"MTU without room for IPv6", string(config(`"mtu":1279,"ipam":{"type":"dhcp","ipv6":"slaac"}`)), `mtu: Invalid value: 1279: must be at least 1280 with ipam.ipv6 slaac`},
		{"priority negative", string(config(`"ipam":{"type":"dhcp","priority":-1}`)), "ipam.priority: Invalid value: -1"},
		{"priority too high", string(config(`"ipam":{"type":"dhcp","priority":4294967296}`)), "ipam.priority: Invalid value: 4294967296"},
	} {
		t.Run(test.name, func(t *testing.T) {
			_, err := ParseNetConf([]byte(test.config))
			if err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("got error %v, want one with %q", err, test.want)
			}
		})
	}
}

func TestAllWrongFieldsAreNamed(t *testing.T) {
	_, err := ParseNetConf(config(`"topology":"layer4","role":"primary","mtu":1`))
	for _, name := range []string{"topology", "role", "mtu"} {
		if err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("error %v does not name %s", err, name)
		}
	}
}

func FuzzParseNetConf(f *testing.F) {
	f.Add(config(""))
	f.Add(config(`"ipam":{"type":"dhcp","provide":[{"option":"12","value":"x"}]}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		conf, err := ParseNetConf(data)
		if err != nil {
			return
		}
		if conf.Topology != TopologyLocalnet || conf.DHCP.Type != IPAMTypeDHCP || conf.Name == "" || conf.MTU < minMTU || conf.VLANID > maxVLAN {
			t.Errorf("accepted %s as %+v", data, conf)
		}
	})
}

func TestIsPCIAddress(t *testing.T) {
	for s, want := range map[string]bool{
		"0000:3b:00.1": true, "10000:3b:1f.7": true,
		"00000:3b:00.1": false, "000:3b:00.1": false, "0000:3B:00.1": false, "0000:3b:20.0": false, "0000:3b:00.8": false,
		"0000:3b:00.1\n": false, "../0000:3b:00.1": false, "": false,
	} {
		if got := IsPCIAddress(s); got != want {
			t.Errorf("%q: %v, want %v", s, got, want)
		}
	}
}

func TestIPv4Setting(t *testing.T) {
	const only = `"ipv4":"off","ipv6":"auto"`
	for _, test := range []struct{ plugin, ipam, want string }{
		{"", only, ""},
		{`"learn":"auto",`, only + `,"release":"never","priority":5`, ""},
		{"", `"ipv4":"dhcp","answer":"ovn"`, ""},
		{"", `"ipv4":"static"`, ""},
		{`"learn":"all",`, `"ipv4":"static","ipv6":"dhcp","release":"never"`, ""},
		{"", `"ipv4":"static","answer":"ovn"`, `ipam.ipv4: Invalid value: "static": can't be combined with ipam.answer`},
		{"", `"ipv4":"static","startWithoutLease":true`, "combined with ipam.startWithoutLease"},
		{`"learn":"off",`, `"ipv4":"static"`, "combined with learn off"},
		{"", `"ipv4":"on"`, `ipam.ipv4: Unsupported value: "on"`},
		{"", `"ipv4":"off"`, `ipam.ipv4: Invalid value: "off": needs ipam.ipv6`},
		{"", `"ipv4":"off","ipv6":"off"`, "needs ipam.ipv6"},
		{"", only + `,"answer":"ovn"`, "combined with ipam.answer"},
		{"", only + `,"startWithoutLease":true`, "combined with ipam.startWithoutLease"},
		{"", only + `,"borrowVF":"always"`, "combined with ipam.borrowVF"},
		{"", only + `,"guestClientID":"mac"`, "combined with ipam.guestClientID"},
		{"", only + `,"provide":[{"option":"host-name","value":"a"}]`, "combined with ipam.provide"},
		{"", only + `,"request":[{"option":"42"}]`, "combined with ipam.request"},
		{`"learn":"off",`, only, "combined with learn off"},
		{`"learn":"all",`, only, "combined with learn all"},
	} {
		config := fmt.Sprintf(`{"name":"lan","netAttachDefName":"ns/lan","topology":"localnet",%s"ipam":{"type":"dhcp",%s}}`, test.plugin, test.ipam)
		_, err := ParseNetConf([]byte(config))
		if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: error %v, want %q", config, err, test.want)
		}
	}
}
