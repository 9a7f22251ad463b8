// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package grants

import (
	"fmt"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/staticrange"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

const valid = `
apiVersion: ovn-dhcp-ipam.io/v1alpha1
kind: NetworkGrant
spec:
  network: {networkAttachmentDefinition: default/lan}
  namespaces: [default]
  ranges: [{addresses: 10.1.192.9-10.1.192.48, subnet: 10.1.192.0/24, gateway: 10.1.192.1, dns: [10.1.0.53]}]
  subnets: ["2001:db8::/64"]
  adoption: {enabled: true, addressesPerNIC: 2, keepFor: 90d}
  privileges: {routedPrefixes: [10.8.0.0/16, "::/0"], virtualMACs: ["00:00:5e:00:01:33"], stations: 8}
`

// These are parts of valid.
const (
	addresses  = "10.1.192.9-10.1.192.48"
	wholeRange = addresses + ", subnet: 10.1.192.0/24, gateway: 10.1.192.1, dns: [10.1.0.53]"
)

// mistake is a replacement in valid, and a part of the message that names it.
type mistake struct{ right, wrong, want string }

var rejectedOnApply = []mistake{
	{"namespaces:", "namespace:", `unknown field "spec.namespace"`},
	{"[default]", "default", "spec.namespaces"},
	{"[default]", `["*"]`, "spec.namespaces[0]"},
	{"namespaces: [default]", "", "either namespaces or namespaceSelector"},
	{"[default]", "[default]\n  namespaceSelector: {}", "either namespaces or namespaceSelector"},
	{"namespaces: [default]", "namespaceSelector: {}", "must not be empty"},
	{"namespaces: [default]", "namespaceSelector: {matchLabels: null}", "must not be empty"},
	{"[default]", "[default, shop]", "exactly one name"},
	{"default/lan", "lan", "must be NAMESPACE/NAME"},
	{"default/lan", "default/lan, clusterUserDefinedNetwork: lan", "set either clusterUserDefinedNetwork"},
	{"networkAttachmentDefinition", "name", "spec.network.name"},
	{addresses, "10.1.192.9–10.1.192.48", "plain hyphen"},
	{addresses, "10.1.192.9-48", "must be two addresses"},
	{addresses, "10.1.192.9-10.1.192.300", "must be two addresses"},
	{addresses, "10.1.192.48-10.1.192.9", "from a lower to a higher"},
	{addresses, "10.1.192.9/24", "must begin with its first address"},
	{addresses, "10.1.192.0/23", "must contain the range"},
	{addresses, "10.1.192.9-10.1.193.48", "10.1.192.0/24 must contain the range 10.1.192.9-10.1.193.48"},
	{"10.1.192.0/24", "255.255.255.0", "must be a subnet"},
	{"subnet: 10.1.192.0/24, ", "", "subnet: Required"},
	{"gateway: 10.1.192.1", "gateway: 10.1.193.1", "10.1.193.1 must be an address in 10.1.192.0/24"},
	{"10.1.0.53", "ns1.example.com", "dns[0]"},
	{wholeRange, `"2001:db8::/64", subnet: "2001:db8::/64"`, "fit into a /96"},
	{wholeRange, `"2001:db8::9", subnet: "2001:db8::/64", gateway: "2001:db8::1"`, "can't have gateway"},
	{"db8::/64", "db8::/48", "prefix length of 64"},
	{"ranges:", "#", "adoption needs ranges"},
	{"90d", "3 months", "must be a time"},
	{"90d", "9999d", "at most 3650d"},
	{"PerNIC: 2", "PerNIC: 20", "addressesPerNIC"},
	{"10.8.0.0/16", "10.8.0.1/16", "begins with its first address"},
	{"subnets:", "#", "subnet of the same family"},
	{"00:00:5e", "02:00:00", "must be 00:00:5e:00:01:XX"},
	{valid[strings.Index(valid, ", gateway"):], "}]\n  privileges: {roles: [Gateway]}\n", "the role Gateway needs a range with a gateway"},
	{"stations: 8", "stations: 100", "stations"},
	{"stations: 8", "roles: [dhcp]", "roles"},
}

var namedInCondition = []mistake{
	{"default/lan", "default/lna", "False UnknownNetwork"},
	{"default/lan", "shop/lan", "False UnknownNetwork: spec.network: NetworkAttachmentDefinition shop/lan doesn't exist"},
	{"default/lan", "shop/lan, name: lan", "check spec.network: NetworkAttachmentDefinition shop/lan doesn't exist"},
	{"default/lan", "default/lan, name: physnet", `defines the network "lan", not "physnet"`},
	{"networkAttachmentDefinition: default/", "clusterUserDefinedNetwork: ", "False UnknownNetwork"},
	{"192.0/24", "192.0/23", "False ConflictingGrant: it conflicts with NetworkGrant first"},
	{"gateway: 10.1.192.1", "gateway: 10.1.192.254", "another subnet or gateway"},
	{wholeRange, "10.1.192.60, subnet: 10.1.192.0/24, gateway: 10.1.192.10", "10.1.192.10 is the gateway's address here"},
	{"[default]", "[shop]", "only one namespace can have it"},
	{"10.8.0.0/16", "10.1.192.128/25", "False InvalidSpec: spec.privileges.routedPrefixes"},
	{wholeRange, wholeRange + `}, {addresses: "2001:db8::9-2001:db8::1", subnet: "2001:db8::/64"`, "from a lower to a higher"},
}

// grant returns valid after replacements.
func (c *cluster) grant(name string, replacements ...string) *unstructured.Unstructured {
	grant := &unstructured.Unstructured{}
	c.must(yaml.Unmarshal([]byte(strings.NewReplacer(replacements...).Replace(valid)), grant))
	grant.SetName(name)
	return grant
}

// awaitCondition waits for a text in "STATUS REASON: MESSAGE" about a grant's present generation.
func (c *cluster) awaitCondition(name, want string) {
	c.t.Helper()
	poll.Eventually(c.t, func() error {
		stored, err := c.Dynamic.Resource(v1alpha1.NetworkGrantResource()).Get(c.t.Context(), name, metav1.GetOptions{})
		c.must(err)
		var grant v1alpha1.NetworkGrant
		c.must(runtime.DefaultUnstructuredConverter.FromUnstructured(stored.Object, &grant))
		ready := meta.FindStatusCondition(grant.Status.Conditions, v1alpha1.ConditionReady)
		if ready == nil || ready.ObservedGeneration != grant.Generation || !strings.Contains(fmt.Sprintf("%s %s: %s", ready.Status, ready.Reason, ready.Message), want) {
			return fmt.Errorf("grant %s has the condition %v, want %q", name, ready, want)
		}
		return nil
	})
}

func TestMistakes(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.install(installation.Beside)
	dryRun := metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}, FieldValidation: metav1.FieldValidationStrict}
	for _, m := range rejectedOnApply {
		grant := c.grant("wrong", m.right, m.wrong)
		_, err := c.Dynamic.Resource(v1alpha1.NetworkGrantResource()).Create(t.Context(), grant, dryRun)
		if !strings.Contains(fmt.Sprint(err), m.want) {
			t.Errorf("%+v: got %v", m, err)
		}
		if staticrange.ParseObject(grant).Err == nil {
			t.Errorf("%+v: without an API server, the controller accepts it", m)
		}
	}
	c.must(c.Apply(t.Context(), c.grant("first")))
	c.must(c.Apply(t.Context(), c.grant("prefix", addresses, "10.1.192.64/28", "90d", "1h30m")))
	c.must(c.Apply(t.Context(), c.grant("typo", "[default]", "[defualt]", "01:33", "01:34")))
	for i, m := range namedInCondition {
		c.must(c.Apply(t.Context(), c.grant(fmt.Sprint("wrong", i), m.right, m.wrong)))
	}
	c.start(c.config(""))
	for i, m := range namedInCondition {
		c.awaitCondition(fmt.Sprint("wrong", i), m.want)
	}
	c.awaitCondition("prefix", "True Granted")
	c.awaitCondition("typo", "there is no namespace defualt")
	c.await("kubectl get networkgrant first", "NAME NETWORK RANGES USED FREE READY MODE WORKLOADS AGE first lan "+addresses+" 0 40 True")
	c.await("kubectl explain networkgrant.spec.adoption", "The default is 30d")
}
