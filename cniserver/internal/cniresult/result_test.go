// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"testing"

	types100 "github.com/containernetworking/cni/pkg/types/100"
	cniversion "github.com/containernetworking/cni/pkg/version"
	"github.com/google/go-cmp/cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestResultRoutes checks that the result's routes have the priority that the network's configuration sets.
func TestResultRoutes(t *testing.T) {
	routes := []dhcp.Route{{Dst: prefix("10.9.0.0/16"), Gateway: addr("10.1.0.2")}, {Dst: prefix("10.8.0.0/16")}}
	for metric, want := range map[int]string{
		0:  `[{"dst":"10.9.0.0/16","gw":"10.1.0.2"},{"dst":"10.8.0.0/16"}]`,
		50: `[{"dst":"10.9.0.0/16","gw":"10.1.0.2","priority":50},{"dst":"10.8.0.0/16","priority":50}]`,
	} {
		got, err := json.Marshal(result(attachment{addressing: addressing{RouteMetric: metric}}, dhcp.Lease{Addr: prefix("10.1.0.5/24")}, routes).Routes)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, string(got)); diff != "" {
			t.Errorf("metric %d (-want +got):\n%s", metric, diff)
		}
	}
}

// TestResultBehindAnother checks that the result is added to that of the plugin before this one, in each CNI version.
func TestResultBehindAnother(t *testing.T) {
	a := attachment{ContainerID: "c1", IfName: "net1", HostIfName: "c1_0", Netns: "/run/netns/c1", onNetwork: onNetwork{MAC: "02:00:00:00:00:01", MTU: 1500}}
	lease := dhcp.Lease{Addr: prefix("10.1.0.5/24"), DNS: []netip.Addr{addr("10.1.0.1"), addr("10.1.0.2")}, Domain: "lan"}
	for version, before := range map[string]string{
		"0.3.1": `{"cniVersion":"0.3.1","interfaces":[{"name":"eth0","sandbox":"/run/netns/c1"}],"ips":[{"version":"4","interface":0,"address":"10.9.0.2/24"}],"dns":{"nameservers":["10.1.0.1"],"domain":"first"}}`,
		"0.4.0": `{"interfaces":[{"name":"eth0","sandbox":"/run/netns/c1"}],"ips":[{"version":"4","interface":0,"address":"10.9.0.2/24"}],"dns":{"nameservers":["10.1.0.1"],"domain":"first"}}`,
		"1.0.0": `{"cniVersion":"1.0.0","interfaces":[{"name":"eth0","sandbox":"/run/netns/c1"}],"ips":[{"interface":0,"address":"10.9.0.2/24"}],"dns":{"nameservers":["10.1.0.1"],"domain":"first"}}`,
		"1.1.0": `{"cniVersion":"1.1.0","interfaces":[{"name":"eth0","sandbox":"/run/netns/c1"}],"ips":[{"interface":0,"address":"10.9.0.2/24"}],"dns":{"nameservers":["10.1.0.1"],"domain":"first"}}`,
	} {
		conf := &podnet.NetConf{}
		if err := json.Unmarshal([]byte(`{"cniVersion":"`+version+`","prevResult":`+before+`}`), &conf.NetConf); err != nil {
			t.Fatal(err)
		}
		if err := cniversion.ParsePrevResult(&conf.NetConf); err != nil {
			t.Fatal(err)
		}
		data, err := resultOf(conf, a, lease, nil)
		if err != nil {
			t.Fatal(err)
		}
		r, err := cniversion.NewResult(version, data)
		if err != nil {
			t.Fatalf("%s: %v", data, err)
		}
		got, err := types100.GetResult(r)
		if err != nil {
			t.Fatal(err)
		}
		var names, ips []string
		for _, i := range got.Interfaces {
			names = append(names, i.Name)
		}
		for _, ip := range got.IPs {
			ips = append(ips, got.Interfaces[*ip.Interface].Name+" "+ip.Address.String())
		}
		want := []any{[]string{"eth0", "c1_0", "net1"}, []string{"eth0 10.9.0.2/24", "net1 10.1.0.5/24"}, []string{"10.1.0.1", "10.1.0.2"}, "first"}
		if diff := cmp.Diff(want, []any{names, ips, got.DNS.Nameservers, got.DNS.Domain}); diff != "" {
			t.Errorf("cniVersion %s (-want +got):\n%s", version, diff)
		}
	}
}

// FuzzPrevResult checks that any result of the plugins before this one is either refused when the configuration is
// parsed, which is before the first step of an ADD, or can be merged with ours.
func FuzzPrevResult(f *testing.F) {
	for _, previous := range []string{
		`{"interfaces":[{"name":"eth0"}],"ips":[{"version":"4","interface":0,"address":"10.9.0.2/24"}],"routes":[{"dst":"0.0.0.0/0"}]}`,
		`{"ips":[null]}`, `{"interfaces":[null]}`, `{"routes":[null]}`, `{"ips":[{}],"routes":[{}],"interfaces":[{}]}`,
		`{"ip4":{"ip":"10.9.0.2/24","routes":[null]},"ip6":null}`, `null`, `{}`,
	} {
		for _, version := range []string{"", "0.1.0", "0.2.0", "0.4.0", "1.0.0", "1.1.0"} {
			f.Add(version, version, previous)
		}
	}
	a := attachment{IfName: "net1", HostIfName: "c1_0", onNetwork: onNetwork{MAC: "02:00:00:00:00:01"}}
	lease := dhcp.Lease{Addr: prefix("10.1.0.5/24")}
	f.Fuzz(func(t *testing.T, version, previousVersion, previous string) {
		var fields map[string]any
		if json.Unmarshal([]byte(previous), &fields) == nil && fields != nil {
			fields["cniVersion"] = previousVersion
			data, _ := json.Marshal(fields) // it was JSON before
			previous = string(data)
		}
		c := call{config: fmt.Appendf(nil, `{"cniVersion":%q,"name":"lan","type":"p","netAttachDefName":"ns/lan","topology":"localnet","ipam":{"type":"dhcp"},"prevResult":%s}`, version, previous)}
		conf, err := c.netConf("p")
		if err != nil {
			return
		}
		if data, err := resultOf(conf, a, lease, nil); err == nil && !json.Valid(data) {
			t.Errorf("result %s", data)
		}
	})
}

// FuzzPluginResult checks that a lease from the CNI dhcp plugin has an IPv4 address, whatever the plugin's result is.
func FuzzPluginResult(f *testing.F) {
	f.Add("1.0.0", `{"cniVersion":"1.0.0","ips":[{"address":"10.9.0.2/24","gateway":"10.9.0.1"}],"routes":[{"dst":"0.0.0.0/0"}],"dns":{"nameservers":["x"]}}`)
	f.Add("0.4.0", `{"cniVersion":"0.4.0","ips":[null]}`)
	f.Add("0.2.0", `{"cniVersion":"0.2.0","ip4":{"ip":"10.9.0.2/24"}}`)
	f.Fuzz(func(t *testing.T, version, result string) {
		r, err := cniversion.NewResult(version, []byte(result))
		if err != nil {
			return
		}
		if all, err := newest(r); err == nil {
			if lease, err := leaseFrom(all); err == nil && (!lease.Addr.IsValid() || !lease.Addr.Addr().Is4()) {
				t.Errorf("lease %+v", lease)
			}
		}
	})
}
