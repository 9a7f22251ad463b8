// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package limits

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/staticrange"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policy"
)

func TestErrorsNameFewMistakesAndCountTheRest(t *testing.T) {
	items, _ := staticrange.ParseAnnotation("[" + list(100, `{"range": "x%d"}`) + "]")
	_, policyErr := readPolicy(t, "lan", `{"ingress": [{"ports": [`+list(100, `{"port": 0}`)+`]}]}`)
	network := clusterNetwork("{}", "["+list(100, `{"range": "x%d"}`)+"]")
	missingNADs := joined(open(t, object("k8s.cni.cncf.io/v1beta1", "MultiNetworkPolicy", map[string]string{policy.PolicyFor: list(100, "net%d")}, "{}")+"\n---\n"+pod(nil)).ObjectProblems(""))
	for name, test := range map[string]struct {
		err         error
		first, rest string
	}{
		"options":                {readNAD(t, localnet("", `, "provide": [`+list(100, `{"option": "x"}`)+`]`)), "ipam.provide[0].option", "and 92 more"},
		"options past the limit": {readNAD(t, localnet("", `, "provide": [`+list(10000, `{"option":"x"}`)+`]`)), "ipam.provide[0].option", "and 9993 more"},
		"misspelled keys":        {readNAD(t, localnet("", `, "provide": [`+list(100, `{"optoin": "60"}`)+`]`)), "ipam.provide[0].optoin", "and 92 more"},
		"keys past the limit":    {readNAD(t, localnet(list(10000, `"comment%d": 1`)+",", "")), `"comment0"`, "and 9992 more"},
		"networks of a pod":      {readPod(t, selection.StaticAnnotation, `{"typo": "192.0.2.9"}`), "default/net0", "and 292 more"},
		"ranges of a grant":      {readGrant(t, toDefault+`"ranges": [`+list(60, `{"addresses": "x"}`)+`]`).Err, "spec.ranges[0]", "and 52 more"},
		"subnets of a grant":     {readGrant(t, toDefault+`"portSecurity": "Audit", "subnets": [`+list(30, `"x"`)+`]`).Err, "spec.subnets[0]", "and 22 more"},
		"static ranges":          {staticrange.Mistakes(items), "[0].range", "and 92 more"},
		"ranges of a network":    {fileProblems(open(t, network)), "[0].range", "92 more"},
		"ports of a policy":      {policyErr, "ports[0]", "and 92 more"},
		"NADs of a policy":       {missingNADs, "default/net0", "and 92 more"},
		"objects of a file":      {fileProblems(open(t, strings.Repeat("---\nkind: Typo\n", 100))), "Typo", "92 more"},
	} {
		if got := fmt.Sprint(test.err); !strings.Contains(got, test.first) || !strings.Contains(got, test.rest) || len(got) > 3000 {
			t.Errorf("%s: got %d bytes, want a short error with %q and %q: %.2000s", name, len(got), test.first, test.rest, got)
		}
	}
}

// A NAD that isn't ours would lose the ports of its running pods, and one of another plugin must get no error from us.
func TestNADPastTheLimitKeepsItsOwner(t *testing.T) {
	config := localnet(`"args": [`+list(400_000, "0")+`],`, "")
	if ours := nadconfig.Read("default/lan", config, "ovn-dhcp"); !ours.Ours || ours.Declared.Network != "lan" || ours.Conf != nil || ours.Refusal() == nil {
		t.Errorf("our NAD: ours %v, network %q, error %v", ours.Ours, ours.Declared.Network, ours.Refusal())
	}
	if theirs := nadconfig.Read("default/lan", strings.Replace(config, "ovn-dhcp", "macvlan", 1), "ovn-dhcp"); theirs.Ours || theirs.Refusal() != nil {
		t.Errorf("another plugin's NAD: ours %v, error %v", theirs.Ours, theirs.Refusal())
	}
}

func TestCallOfANADAtTheLimitMayHaveTheRuntimesAdditions(t *testing.T) {
	const others = 7
	const additions = `"deviceID": "0000:3b:10.2", "runtimeConfig": {"mac": "02:00:00:00:00:01"}, "args": {"cni": {"a": 1}}, "prevResult": {"ips": []}, `
	for values, isValid := range map[int]bool{limit.JSONValues: true, limit.JSONValues + 10: false} {
		config := localnet(additions+`"comment": [`+list(values-others, "0")+`],`, "")
		if err := nadconfig.ReadCall([]byte(config), "ovn-dhcp").Err; (err == nil) != isValid {
			t.Errorf("%d values: error %v", values, err)
		}
	}
}

func TestPolicyPastALimitIsolatesItsPods(t *testing.T) {
	const allowAll = `"podSelector": {"matchLabels": {"app": "db"}}, "policyTypes": ["Ingress"], "ingress": [{}]`
	for name, test := range map[string]struct{ nads, spec string }{
		"NADs":                     {list(limit.PolicyNADs, "net%d") + ",lan", "{" + allowAll + "}"},
		"unknown fields":           {"lan", "{" + allowAll + ", " + list(limit.PolicyElements, `"a%d": 1`) + "}"},
		"unknown fields of a rule": {"lan", "{" + allowAll + `, "egress": [{` + list(limit.PolicyElements, `"a%d": 1`) + "}]}"},
	} {
		p, err := readPolicy(t, test.nads, test.spec)
		if !strings.Contains(fmt.Sprint(err), "the limit is 10000") {
			t.Errorf("%s: got %.300v, want an error that names the limit", name, err)
		}
		if !slices.Contains(p.NADs, "default/lan") || !p.Isolates(policy.Ingress) || p.Compile(policy.Network{Name: "lan"}).Allows(policy.Ingress) {
			t.Errorf("%s: the policy's pods are not isolated on default/lan", name)
		}
		if p.Isolates(policy.Egress) || p.Pods.Matches("default", nil, map[string]string{"app": "web"}) {
			t.Errorf("%s: the policy isolates more than it names", name)
		}
	}
}

// The records of adopted addresses last as long as a void grant may be meant to have the addresses.
func TestGrantPastTheLimitReleasesNoAddress(t *testing.T) {
	grant := readGrant(t, toDefault+`"adoption": {"enabled": true}, "ranges": [`+list(10000, grantRange)+`]`)
	if grant.Err == nil || len(grant.Ranges) != limit.GrantRanges {
		t.Errorf("it has %d ranges and the error %v", len(grant.Ranges), grant.Err)
	}
	if last := netip.MustParseAddr("2001:db8::1:270f"); !grant.MayContain(last) {
		t.Errorf("it has lost %s", last)
	}
}

func TestStaticRangesUpToTheLimitStayInEffect(t *testing.T) {
	var blocks strings.Builder
	for i := range limit.StaticRanges + 500 {
		fmt.Fprintf(&blocks, "- "+staticRange+"\n", i)
	}
	for name, text := range map[string]string{"valid YAML": blocks.String(), "a syntax error at the end": blocks.String() + "- {"} {
		items, err := staticrange.ParseAnnotation(text)
		merged := staticrange.Merge(items)
		if err != nil || len(merged.Ranges) != limit.StaticRanges || len(merged.Void) != 1 || !merged.Void[0].MayContain(netip.MustParseAddr("2001:db8::1:900")) {
			t.Errorf("%s: %d ranges, %d void items, error %v", name, len(merged.Ranges), len(merged.Void), err)
		}
	}
}
