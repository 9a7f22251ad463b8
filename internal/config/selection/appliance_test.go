// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package selection

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestApplianceRequest(t *testing.T) {
	for _, c := range []struct{ value, want string }{
		{"true", "&{true {[] [] 0 []}}"},
		{"false", "nothing"},
		{`{"lan": true }`, "&{true {[] [] 0 []}}"},
		{`{"lan": {}, "other/dmz": true}`, "nothing"},
		{`{"ns/lan": {"routedPrefixes": ["::/0", "10.8.0.0/16", "10.0.0.0/8"], "stations": 3}}`, "&{false {[10.0.0.0/8 ::/0] [] 3 []}}"},
		{`{"lan": {"virtualMACs": ["00:00:5e:00:01:33"]}}`, "ovn-dhcp-ipam/appliance: ns/lan: only a member of a virtual IP"},
		{`{"stations": 3}`, `name the network first, as in {"ns/lan": {"stations": ...}}`},
		{"yes", `annotation ovn-dhcp-ipam/appliance: invalid value "yes": must be true, or`},
		{`{"lan": null}`, `key "lan": invalid value "null"`},
		{`{"dmz": true}`, "the pod doesn't select this network"},
		{`{"lan": true, "ns/lan": false}`, "another key names the same attachment"},
		{`{"lan": {"stations": 1, "stations": 2}}`, `duplicate field "stations"`},
		{`{"other/dmz": {"station": 1}}`, `did you mean "stations"`},
		{`{"lan": {"routedPrefixes": "10.0.0.0/8"}}`, "must be a list of strings"},
		{`{"lan": {"roles": ["DHCPServer", "DHCPRelay", "DHCPServer"]}}`, "[DHCPRelay DHCPServer]"},
		{`{"lan": {"roles": ["dhcp"]}}`, `roles: invalid value "dhcp": must be one of ["DHCPServer" `},
		{`{"lan": {"stations": -1}}`, "stations: invalid value -1"},
	} {
		annotations := map[string]string{podnet.SelectionAnnotation: "lan, other/dmz", ApplianceAnnotation: c.value}
		request, err := Parse(annotations, "ns").StaticRequest("ns/lan")
		got := "nothing"
		if err != nil {
			got = err.Error()
		} else if request != nil {
			got = fmt.Sprint(request.Appliance)
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", c.value, got, c.want)
		}
	}

	_, err := Parse(map[string]string{"ovn-dhcp-ipam/appliances": "true"}, "ns").StaticRequest("ns/lan")
	if !strings.Contains(fmt.Sprint(err), `did you mean "ovn-dhcp-ipam/appliance"`) {
		t.Errorf("a misspelled annotation: got the error %v", err)
	}
}

// FuzzApplianceRequest checks that an entry can hold each request that is accepted.
func FuzzApplianceRequest(f *testing.F) {
	f.Add("true")
	f.Add(`{"lan": {"routedPrefixes": ["0.0.0.0/0", "::/0"], "virtualMACs": ["00-00-5E-00-01-33"], "stations": 3}}`)
	f.Fuzz(func(t *testing.T, value string) {
		annotations := map[string]string{ApplianceAnnotation: value, VirtualAnnotation: `{"lan": "192.0.2.1"}`}
		request, err := Parse(annotations, "ns").StaticRequest("ns/lan")
		if err != nil {
			return
		}
		written, err := podnet.WithEntry("", "ns/lan", podnet.Entry{MAC: net.HardwareAddr{2, 0, 0, 0, 0, 1}, Static: request})
		if err != nil {
			t.Fatal(err)
		}
		read, _, err := podnet.EntryIn(written, "ns/lan")
		if err != nil || !read.Static.SameRequest(request) {
			t.Errorf("%s is read as %+v with the error %v", written, read.Static, err)
		}
	})
}
