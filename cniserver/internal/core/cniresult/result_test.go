// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniresult

import (
	"encoding/json"
	"net/netip"
	"testing"

	types100 "github.com/containernetworking/cni/pkg/types/100"
	cniversion "github.com/containernetworking/cni/pkg/version"
	"github.com/google/go-cmp/cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestResultRoutes checks that the result's routes have the priority that the network's configuration sets.
func TestResultRoutes(t *testing.T) {
	routes := []dhcp.Route{{Dst: netip.MustParsePrefix("10.9.0.0/16"), Gateway: netip.MustParseAddr("10.1.0.2")}, {Dst: netip.MustParsePrefix("10.8.0.0/16")}}
	for metric, want := range map[int]string{
		0:  `[{"dst":"10.9.0.0/16","gw":"10.1.0.2"},{"dst":"10.8.0.0/16"}]`,
		50: `[{"dst":"10.9.0.0/16","gw":"10.1.0.2","priority":50},{"dst":"10.8.0.0/16","priority":50}]`,
	} {
		got, err := json.Marshal(attachmentResult(state.Attachment{Addressing: state.Addressing{RouteMetric: metric}}, dhcp.Lease{Addr: netip.MustParsePrefix("10.1.0.5/24")}, routes).Routes)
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
	a := state.Attachment{ContainerID: "c1", IfName: "net1", HostIfName: "c1_0", Netns: "/run/netns/c1", OnNetwork: state.OnNetwork{MAC: "02:00:00:00:00:01", MTU: 1500}}
	lease := dhcp.Lease{Addr: netip.MustParsePrefix("10.1.0.5/24"), DNS: []netip.Addr{netip.MustParseAddr("10.1.0.1"), netip.MustParseAddr("10.1.0.2")}, Domain: "lan"}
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
		data, err := Marshal(conf, a, lease, nil)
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

func TestConfiguredDNS(t *testing.T) {
	conf := &podnet.NetConf{}
	conf.CNIVersion = "1.0.0"
	conf.DNS.Domain = "configured"
	data, err := Marshal(conf, state.Attachment{}, dhcp.Lease{Addr: netip.MustParsePrefix("10.1.0.5/24"), Domain: "leased"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	var got struct{ DNS struct{ Domain string } }
	if err := json.Unmarshal(data, &got); err != nil || got.DNS.Domain != "configured" {
		t.Errorf("result = %s, %v, want the configured domain", data, err)
	}
}
