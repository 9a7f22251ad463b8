// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package selection

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestStaticRequest(t *testing.T) {
	for _, c := range []struct{ key, value, want string }{
		{StaticAnnotation, "", "<nil> <nil>"},
		{StaticAnnotation, `{"lan": "192.0.2.1"}`, "&{[192.0.2.1] [] <nil>  <nil>} <nil>"},
		{StaticAnnotation, `{"ns/lan": ["2001:DB8::1", "192.0.2.1"]}`, "&{[192.0.2.1 2001:db8::1] [] <nil>  <nil>} <nil>"},
		{StaticAnnotation, `{"ns/lan/1": "192.0.2.1", "other/dmz": "192.0.2.2"}`, "<nil> <nil>"},
		{VirtualAnnotation, `{"lan": ["192.0.2.2", "192.0.2.1"]}`, "&{[] [192.0.2.1 192.0.2.2] <nil>  <nil>} <nil>"},
		{StaticAnnotation, `{"kube-system/primary": "192.0.2.1"}`, "<nil> <nil>"},
		{StaticAnnotation, "192.0.2.1", `invalid value "192.0.2.1": must be a JSON object`},
		{StaticAnnotation, `{"dmz": "192.0.2.1"}`, `key "dmz": the pod doesn't select this network`},
		{StaticAnnotation, `{"lan": "192.0.2.1/24"}`, "write 192.0.2.1, since"},
		{StaticAnnotation, `{"lan": 7}`, `invalid value "7"`},
		{StaticAnnotation, `{"lan": null}`, "must be an IP address"},
		{StaticAnnotation, `{"lan": ["192.0.2.1", "192.0.2.2"]}`, "at most one of IPv4"},
		{VirtualAnnotation, `{"lan": "192.0.2.1", "ns/lan": "192.0.2.1"}`, "192.0.2.1 is listed twice"},
		{VirtualAnnotation, `{"lan": "224.0.0.18"}`, "is not the address of a host"},
		{VirtualAnnotation, `{"lan": "2001:db8::1%x\" || 1"}`, "is not the address of a host"},
		{"ovn-dhcp-ipam/static-address", "{}", `did you mean "ovn-dhcp-ipam/static-addresses"`},
		{StaticAnnotation, `{"lan": "192.0.2.1", "lan": "192.0.2.2"}`, `duplicate field "lan"`},
		{"ovn-dhcp-ipam.io/static-addresses", "{}", `did you mean "ovn-dhcp-ipam/static-addresses"`},
		{"ovn-dhcp-ipam/static-ip", "{}", `unknown annotation "ovn-dhcp-ipam/static-ip"`},
		{"ovn-dhcp-ipam/pod-networks", "{}", "<nil> <nil>"},
	} {
		annotations := map[string]string{podnet.SelectionAnnotation: "lan, lan, other/dmz", DefaultNetworkAnnotation: "primary", c.key: c.value}
		request, err := Parse(annotations, "ns").StaticRequest("ns/lan")
		if got := fmt.Sprint(request, " ", err); !strings.Contains(got, c.want) {
			t.Errorf("%s: %s: got %s, want %s", c.key, c.value, got, c.want)
		}
	}
}

// FuzzStaticRequest checks that an entry can hold each request that is accepted.
func FuzzStaticRequest(f *testing.F) {
	f.Add(`{"lan": "192.0.2.1"}`, `{"ns/lan": ["192.0.2.2", "2001:db8::1"]}`)
	f.Fuzz(func(t *testing.T, static, virtual string) {
		request, err := Parse(map[string]string{StaticAnnotation: static, VirtualAnnotation: virtual}, "ns").StaticRequest("ns/lan")
		if err != nil {
			return
		}
		value, err := podnet.WithEntry("", "ns/lan", podnet.Entry{MAC: []byte{2, 0, 0, 0, 0, 1}, Static: request})
		if err != nil {
			t.Fatal(err)
		}
		if e, _, err := podnet.EntryIn(value, "ns/lan"); err != nil || !e.Static.SameRequest(request) {
			t.Errorf("%s is read as %v, %v", value, e.Static, err)
		}
	})
}
