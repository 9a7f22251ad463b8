// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cnicall

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cniresult"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/wire"
)

func request(changes map[string]string) wire.Request {
	env := map[string]string{
		"CNI_COMMAND": "ADD", "CNI_CONTAINERID": "c1", "CNI_NETNS": "/run/netns/c1", "CNI_IFNAME": "net1",
		"CNI_ARGS": "IgnoreUnknown=1;K8S_POD_NAMESPACE=ns;K8S_POD_NAME=web;K8S_POD_UID=u1",
	}
	for k, v := range changes {
		env[k] = v
	}
	return wire.Request{Env: env, Config: []byte("{}")}
}

func TestParseCall(t *testing.T) {
	got, err := Parse(request(nil))
	if err != nil {
		t.Fatal(err)
	}
	want := Call{
		RawArgs: "IgnoreUnknown=1;K8S_POD_NAMESPACE=ns;K8S_POD_NAME=web;K8S_POD_UID=u1",
		Command: "ADD", ContainerID: "c1", Netns: "/run/netns/c1", IfName: "net1", Config: []byte("{}"),
		Args: map[string]string{"IgnoreUnknown": "1", "K8S_POD_NAMESPACE": "ns", "K8S_POD_NAME": "web", "K8S_POD_UID": "u1"},
	}
	if diff := cmp.Diff(want, got, cmp.AllowUnexported(Call{})); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestParseCallRefuses(t *testing.T) {
	for _, test := range []struct{ key, value, want string }{
		{"CNI_CONTAINERID", "../../etc", `CNI_CONTAINERID "../../etc"`},
		{"CNI_CONTAINERID", strings.Repeat("a", 201), "more than 200 characters"},
		{"CNI_IFNAME", "", "CNI_IFNAME"},
		{"CNI_IFNAME", "abcdefghijklmnop", `CNI_IFNAME "abcdefghijklmnop"`},
		{"CNI_IFNAME", "a/b", `CNI_IFNAME "a/b"`},
		{"CNI_ARGS", "K8S_POD_NAME", "CNI_ARGS"},
		{"CNI_ARGS", "K8S_POD_NAME=web", "K8S_POD_NAMESPACE is missing"},
		{"CNI_ARGS", "K8S_POD_NAMESPACE=ns", "K8S_POD_NAME is missing"},
		{"CNI_ARGS", "", "is missing"},
		{"CNI_ARGS", "K8S_POD_NAMESPACE=..;K8S_POD_NAME=web", `K8S_POD_NAMESPACE ".."`},
		{"CNI_ARGS", "K8S_POD_NAMESPACE=ns;K8S_POD_NAME=../../nodes/n", `K8S_POD_NAME "../../nodes/n"`},
	} {
		c, err := Parse(request(map[string]string{test.key: test.value}))
		if err == nil {
			_, _, err = c.PodName()
		}
		if err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s=%q: got error %v, want one with %q", test.key, test.value, err, test.want)
			continue
		}
		if code := cnierr.Convert(err).Code; code != 4 {
			t.Errorf("%s=%q: CNI error code %d, want 4", test.key, test.value, code)
		}
	}
}

// FuzzCall checks that the container IDs and interface names that are accepted are safe in file names.
func FuzzCall(f *testing.F) {
	f.Add("ADD", "0123abc", "net1", "IgnoreUnknown=1;K8S_POD_NAMESPACE=ns;K8S_POD_NAME=web;K8S_POD_UID=u")
	f.Add("DEL", "../x", "a/b", ";=")
	f.Add("GC", "", "", "")
	f.Add("ADD", "0", "\x00", "")
	f.Fuzz(func(t *testing.T, command, container, ifname, args string) {
		c, err := Parse(wire.Request{Env: map[string]string{"CNI_COMMAND": command, "CNI_CONTAINERID": container, "CNI_IFNAME": ifname, "CNI_ARGS": args}})
		if err != nil || c.Command == "STATUS" || c.Command == "GC" {
			return
		}
		if key := state.Key(c.ContainerID, c.IfName); strings.ContainsAny(key, "/\x00 \n") || len(c.IfName) > netdev.MaxNameLen {
			t.Errorf("accepted container %q and interface %q", container, ifname)
		}
		_, _, _ = c.PodName() // must not panic
	})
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
	a := state.Attachment{IfName: "net1", HostIfName: "c1_0", OnNetwork: state.OnNetwork{MAC: "02:00:00:00:00:01"}}
	lease := dhcp.Lease{Addr: netip.MustParsePrefix("10.1.0.5/24")}
	f.Fuzz(func(t *testing.T, version, previousVersion, previous string) {
		var fields map[string]any
		if json.Unmarshal([]byte(previous), &fields) == nil && fields != nil {
			fields["cniVersion"] = previousVersion
			data, _ := json.Marshal(fields) // it was JSON before
			previous = string(data)
		}
		c := Call{Config: fmt.Appendf(nil, `{"cniVersion":%q,"name":"lan","type":"p","netAttachDefName":"ns/lan","topology":"localnet","ipam":{"type":"dhcp"},"prevResult":%s}`, version, previous)}
		config, err := c.NetConf("p")
		if err != nil {
			return
		}
		if data, err := cniresult.Marshal(config.Conf, a, lease, nil); err == nil && !json.Valid(data) {
			t.Errorf("result %s", data)
		}
	})
}
