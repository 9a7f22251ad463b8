// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

func TestDeprecatedDHCPServerGuard(t *testing.T) {
	acls := Network{Name: "lan"}.DHCPServerGuard("switch", "uplink")
	if len(acls) != 2 {
		t.Fatalf("ACLs = %v, want two", acls)
	}
	allow, drop := acls[0], acls[1]
	if drop.On != "switch" || drop.Action != "drop" || drop.Match != matchServing {
		t.Errorf("second ACL = %v, want one that drops what servers send", drop)
	}
	exempts := strings.HasPrefix(allow.Match, `inport == "uplink" && `) && strings.Contains(allow.Match, matchServing)
	if allow.On != "switch" || allow.Action != "allow" || allow.Priority <= drop.Priority || !exempts {
		t.Errorf("first ACL = %v, want one that exempts the localnet port", allow)
	}
}

func TestDeprecatedSource(t *testing.T) {
	var u unstructured.Unstructured
	err := u.UnmarshalJSON([]byte(`{"apiVersion": "k8s.ovn.org/v1alpha1", "kind": "NetworkQoS",
		"metadata": {"namespace": "default", "name": "mark"},
		"spec": {"priority": 1, "egress": [{"dscp": 10}], "networkSelectors": [
			{"networkSelectionType": "ClusterUserDefinedNetworks", "clusterUserDefinedNetworkSelector": {"networkSelector": {}}}]}}`))
	if err != nil {
		t.Fatal(err)
	}
	qos, err := ParseQoS(&u)
	if err != nil {
		t.Fatal(err)
	}
	compiled := qos.Compile(Network{Name: "lan"})
	if got, want := compiled.Rows.QoS[0].Match, "ip4.src == {$"+compiled.Source+"}"; got != want {
		t.Errorf("match = %q, want %q", got, want)
	}
}
