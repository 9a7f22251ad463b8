// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nodeaddr

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestPresence(t *testing.T) {
	const (
		gateway = `{"default":{"mode":"shared","mac-address":"02:00:00:00:00:02","ip-addresses":["192.0.2.2/24"],"ip-address":"192.0.2.2/24","vlan-id":"7",
			"exgw-mac-address":"02:00:00:00:00:03","exgw-ip-address":"198.51.100.2/24"}}`
		published = `[{"mac":"02:00:00:00:00:02","ips":["192.0.2.2/24","fd69::2/112"],"vlan":7,"physicalNetworks":["lan","physnet"]}]`
	)
	type annotations = map[string]string
	ovnKubernetes := annotations{gatewayAnnotation: gateway, hostCIDRsAnnotation: `["192.0.2.2/24","192.0.2.5/32"]`}
	both := annotations{gatewayAnnotation: gateway, Annotation: published, masqueradeAnnotation: `{"ipv4":"169.254.0.0/17","ipv6":"fd69::/112"}`}
	for name, c := range map[string]struct {
		annotations   annotations
		addr, network string
		vlan          int
		want          Presence
		err           string
	}{
		"only the kubelet":          {nil, "192.0.2.2", "lan", 0, Likely, ""},
		"only the kubelet, tagged":  {nil, "192.0.2.2", "lan", 7, Possible, ""},
		"gateway":                   {ovnKubernetes, "192.0.2.2", "physnet", 7, Certain, ""},
		"gateway, another VLAN":     {ovnKubernetes, "192.0.2.2", "physnet", 0, Absent, ""},
		"gateway, another name":     {ovnKubernetes, "192.0.2.2", "lan", 7, Likely, ""},
		"gateway, link-local":       {ovnKubernetes, "fe80::ff:fe00:2", "physnet", 7, Certain, ""},
		"gateway, second address":   {ovnKubernetes, "192.0.2.5", "physnet", 7, Certain, ""},
		"second gateway bridge":     {ovnKubernetes, "198.51.100.2", "lan", 0, Likely, ""},
		"no gateway":                {annotations{gatewayAnnotation: `{"default":{"mode":""}}`}, "192.0.2.2", "lan", 0, Likely, ""},
		"published":                 {both, "192.0.2.2", "lan", 7, Certain, ""},
		"published, another VLAN":   {both, "192.0.2.2", "lan", 0, Absent, ""},
		"published, another bridge": {both, "192.0.2.2", "storage", 7, Possible, ""},
		"masquerade":                {both, "fd69::2", "lan", 7, Absent, ""},
		"exempt":                    {annotations{ProtectAnnotation: "false"}, "192.0.2.2", "lan", 0, Absent, ""},
		"invalid exemption":         {annotations{ProtectAnnotation: "no"}, "192.0.2.2", "lan", 0, Likely, `"no" must be`},
		"invalid MAC address":       {annotations{Annotation: `[{"mac":"x"}]`, gatewayAnnotation: gateway}, "192.0.2.2", "physnet", 7, Certain, "[0].mac"},
		"invalid JSON":              {annotations{gatewayAnnotation: "{"}, "192.0.2.2", "lan", 0, Likely, gatewayAnnotation},
	} {
		t.Run(name, func(t *testing.T) {
			node := &corev1.Node{Status: corev1.NodeStatus{Addresses: []corev1.NodeAddress{
				{Type: corev1.NodeInternalIP, Address: "192.0.2.2"}, {Type: corev1.NodeHostName, Address: "n1"},
			}}}
			node.Annotations = c.annotations
			interfaces, err := Of(EvidenceIn(node))
			if (err != nil) != (c.err != "") || !strings.Contains(fmt.Sprint(err), c.err) {
				t.Errorf("error = %v, want %q", err, c.err)
			}
			got := Absent
			for _, i := range interfaces {
				if i.Has(netip.MustParseAddr(c.addr)) {
					got = max(got, i.PresenceOn(c.network, c.vlan))
				}
			}
			if got != c.want {
				t.Errorf("presence = %d, want %d, in %s", got, c.want, Format(interfaces))
			}
		})
	}
}

func TestAddressesBesideTheInterfaces(t *testing.T) {
	const addr = "198.51.100.7"
	for name, c := range map[string]struct {
		annotation, value string
		external, want    bool
	}{
		"egress IP on the bridge":           {"k8s.ovn.org/bridge-egress-ips", `["198.51.100.7"]`, false, true},
		"egress IP on another NIC":          {"k8s.ovn.org/secondary-host-egress-ips", `["198.51.100.7"]`, false, true},
		"external IP, interfaces unknown":   {Annotation, "", true, true},
		"external IP on an interface":       {Annotation, `[{"ips":["198.51.100.7/24"]}]`, true, true},
		"external IP behind NAT":            {Annotation, `[{"ips":["192.0.2.2/24"]}]`, true, false},
		"external IP behind NAT, no daemon": {hostCIDRsAnnotation, `["192.0.2.2/24"]`, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			node := &corev1.Node{}
			node.Annotations = map[string]string{c.annotation: c.value}
			if c.external {
				node.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeExternalIP, Address: addr}}
			}
			interfaces, err := Of(EvidenceIn(node))
			if err != nil || newPlaces(interfaces).known.Has(netip.MustParseAddr(addr)) != c.want {
				t.Errorf("interfaces = %s, error = %v; want %s among them: %v", Format(interfaces), err, addr, c.want)
			}
			if !IsEvidence(c.annotation) {
				t.Errorf("IsEvidence(%q) = false", c.annotation)
			}
		})
	}
}
