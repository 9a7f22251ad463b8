// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"
)

// serveObjects starts an API server that has some objects, and returns the flags that choose it.
func serveObjects(t *testing.T, texts ...string) string {
	t.Helper()
	return serveHandler(t, objectHandler(t, texts...))
}

func serveHandler(t *testing.T, handler http.HandlerFunc) (flags string) {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return " --kubeconfig " + os.DevNull + " --server " + server.URL
}

// objectHandler answers requests for some objects. Of the selectors it knows only those that tell the daemons from workloads,
// and the Events of pods from others.
func objectHandler(t *testing.T, texts ...string) http.HandlerFunc {
	t.Helper()
	kinds := map[string]string{
		"pods": "Pod", "nodes": "Node", "events": "Event", "daemonsets": "DaemonSet", "deployments": "Deployment",
		"network-attachment-definitions": "NetworkAttachmentDefinition", "multi-networkpolicies": policyKind,
		"networkqoses": "NetworkQoS", "clusteruserdefinednetworks": "ClusterUserDefinedNetwork", "virtualmachines": "VirtualMachine",
		"validatingadmissionpolicies": "ValidatingAdmissionPolicy", "validatingadmissionpolicybindings": "ValidatingAdmissionPolicyBinding",
	}
	objects := make([]unstructured.Unstructured, len(texts))
	for i, text := range texts {
		if err := yaml.Unmarshal([]byte(text), &objects[i].Object); err != nil {
			t.Fatalf("%s: %v", text, err)
		}
	}
	return func(w http.ResponseWriter, r *http.Request) {
		parts := strings.Split(r.URL.Path, "/")
		at := slices.IndexFunc(parts, func(part string) bool { return kinds[part] != "" })
		if at < 0 {
			w.WriteHeader(http.StatusNotFound)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		kind := kinds[parts[at]]
		items := []any{}
		for _, o := range objects {
			switch {
			case o.GetKind() != kind, parts[at-2] == "namespaces" && parts[at-1] != o.GetNamespace():
			case r.FormValue("labelSelector") != "" && o.GetNamespace() != defaultNamespace:
			case strings.Contains(r.FormValue("fieldSelector"), "involvedObject.kind=Pod"):
			case at == len(parts)-1 || parts[at+1] == o.GetName():
				items = append(items, o.Object)
			}
		}
		switch {
		case at == len(parts)-1:
			version := "v1"
			if group := parts[2]; group == "apps" || group == "admissionregistration.k8s.io" {
				version = group + "/v1"
			}
			_ = json.NewEncoder(w).Encode(map[string]any{"apiVersion": version, "kind": kind + "List", "items": items})
		case len(items) == 0:
			w.WriteHeader(http.StatusNotFound)
		default:
			_ = json.NewEncoder(w).Encode(items[0])
		}
	}
}

// servedNAD returns a NAD in the namespace default. settings are members of its configuration.
func servedNAD(name, settings string) string {
	return fmt.Sprintf(`{apiVersion: k8s.cni.cncf.io/v1, kind: NetworkAttachmentDefinition, metadata: {namespace: default, name: %s, uid: %[1]s},
spec: {config: '{"cniVersion":"1.0.0","type":"ovn-k8s-cni-overlay","netAttachDefName":"default/%[1]s","physicalNetworkName":"site",%s}'}}`, name, settings)
}

func localnetNAD(name, network string, vlan int) string {
	return servedNAD(name, fmt.Sprintf(`"name":%q,"vlanID":%d,"topology":"localnet","ipam":{"type":"dhcp"}`, network, vlan))
}

func layer2NAD(name, subnet, address, node string) string {
	return servedNAD(name, fmt.Sprintf(`"name":%q,"topology":"layer2","subnets":%q,`+
		`"ipam":{"type":"dhcp","relay":{"server":"192.0.2.2","address":"%s/24","nextHop":"192.0.2.1","nodes":[%q]}}`, name, subnet, address, node))
}

// workingCluster returns the daemons, a node, a network, and the pods web and db.
func workingCluster() []string {
	daemon := func(name string) string {
		return fmt.Sprintf(`{apiVersion: v1, kind: Pod, metadata: {namespace: ovn-dhcp-ipam, name: %s, labels: {app.kubernetes.io/name: ovn-dhcp-ipam-%[1]s}},
spec: {nodeName: node1, containers: [{image: a}]}, status: {conditions: [{type: Ready, status: "True"}]}}`, name)
	}
	pod := func(name string, host int) string {
		return fmt.Sprintf(`{apiVersion: v1, kind: Pod, metadata: {namespace: default, name: %s, uid: %[1]s, annotations: {k8s.ovn.org/pod-networks:
'{"default/lan":{"mac_address":"02:00:00:00:00:%d","ipam_mode":"dhcp","ip_addresses":["192.0.2.%[2]d/24"],"dhcp":{"state":"bound"}}}'}},
spec: {nodeName: node1, containers: [{ports: [{name: http, containerPort: 80}]}]}, status: {phase: Running}}`, name, host)
	}
	return []string{
		daemon("node"), daemon("controller"), "{apiVersion: v1, kind: Node, metadata: {name: node1}}",
		localnetNAD("lan", "lan", 1), pod("web", 10), pod("db", 11),
	}
}

// TestObjectsAreJudgedByState gives the commands mistakes that have no Event, and Events that have no mistake.
func TestObjectsAreJudgedByState(t *testing.T) {
	const open, invalid = "ingress: [{}]", "ingress: [{ports: [{port: 0}]}]"
	policy := func(nads, rules string, conditions ...string) string {
		return strings.Replace(connectionPolicy(nads, rules, conditions...), "name: p,", "name: p, uid: p,", 1)
	}
	condition := func(status string, generation int) string {
		return fmt.Sprintf(`{type: Ready-In-Zone-global, status: %q, observedGeneration: %d, reason: Failed, message: as reported}`, status, generation)
	}
	warning := func(uid, reason string) string {
		return fmt.Sprintf(`{apiVersion: v1, kind: Event, metadata: {namespace: default, name: e}, involvedObject: {namespace: default, name: %s, uid: %[1]s},
type: Warning, source: {component: ovn-dhcp-ipam-controller}, reason: %s, message: outdated, lastTimestamp: %q}`, uid, reason, time.Now().UTC().Format(time.RFC3339))
	}
	var ports []string
	for number := range 1000 {
		ports = append(ports, fmt.Sprintf("{apiVersion: v1, kind: Pod, metadata: {namespace: default, name: p%d, annotations: {k8s.ovn.org/pod-networks: '{}'}}, "+
			"spec: {containers: [{ports: [{name: http, containerPort: %[1]d}]}]}}", 1000+number))
	}
	const qos = `{apiVersion: k8s.ovn.org/v1alpha1, kind: NetworkQoS, metadata: {namespace: default, name: q}, spec: {networkSelectors: [{networkSelectionType: Other}]}}`
	const network = `{apiVersion: k8s.ovn.org/v1, kind: ClusterUserDefinedNetwork, metadata: {name: c, annotations: {ovn-dhcp-ipam/static-ranges: "["}}}`
	const health, problems, connection = "health --full", "status --problems", "trace web --to db:80"
	const healthy, allowed, unknown = "State: healthy", "policies allow this connection; no packet", "it is unknown whether"
	one := layer2NAD("one", "10.1.0.0/24", "192.0.2.5", "node1")
	for name, test := range map[string]struct {
		objects    []string
		line, want string
	}{
		"nothing wrong":              {[]string{localnetNAD("twin", "lan", 1), one}, health, healthy},
		"NAD without a workload":     {[]string{localnetNAD("dmz", "dmz", 2)}, health, "NADs 2 (1 unconfirmed)"},
		"repaired NAD":               {[]string{warning("lan", "ConflictingNetworkConfig")}, health, healthy},
		"conflicting NAD":            {[]string{localnetNAD("rival", "lan", 2)}, health, "ConflictingNetworkConfig (network default/rival)"},
		"NAD against the majority":   {[]string{localnetNAD("a", "x", 2), localnetNAD("b", "x", 3), localnetNAD("c", "x", 3)}, health, "ConflictingNetworkConfig (network default/a)"},
		"NADs against a working one": {[]string{localnetNAD("a", "lan", 2), localnetNAD("b", "lan", 2)}, health, "NADs 3 (2 broken)"},
		"same switch":                {[]string{localnetNAD("a", "x-y", 2), localnetNAD("b", "x.y", 3)}, health, "NameCollision (network default/b)"},
		"same ports":                 {[]string{localnetNAD("x-y", "a", 2), localnetNAD("x.y", "b", 3)}, health, "NameCollision (network default/x.y)"},
		"same router address":        {[]string{one, layer2NAD("two", "10.2.0.0/24", "192.0.2.5", "node1")}, health, "ConflictingNetworkConfig (network default/two)"},
		"invalid ranges":             {[]string{network}, health, "InvalidGrant (grant c)"},
		"invalid QoS":                {[]string{qos}, health, "InvalidNetworkQoS (policy default/q)"},
		"repaired policy":            {[]string{policy("lan", open), warning("p", "InvalidPolicy")}, health, healthy},
		"invalid policy":             {[]string{policy("lan", invalid)}, health, "OUTAGE: InvalidPolicy"},
		"policy for no NAD":          {[]string{policy("lna", open)}, health, "NetworkUnusable (policy default/p)"},
		"policy of another plugin":   {[]string{policy("other", invalid), servedNAD("other", `"topology":"localnet"`)}, health, healthy},
		"reason of a condition":      {[]string{policy("lna", open, condition("False", 2)), warning("p", "InternalError")}, health, "NetworkUnusable (policy default/p)"},

		"blocked pod":                {[]string{policy("lan", invalid, condition("False", 2))}, problems, "InvalidPolicy"},
		"blocked without conditions": {[]string{policy("lan", invalid)}, problems, "InvalidPolicy"},
		"valid for the controller":   {[]string{policy("lan", invalid, condition("True", 2)), warning("p", "InvalidPolicy")}, problems, "No attachments match"},
		"mistake not yet applied":    {[]string{policy("lan", invalid, condition("True", 1)), warning("p", "InvalidPolicy")}, problems, "No attachments match"},

		"connection after a repair": {[]string{policy("lan", open), warning("p", "InvalidPolicy")}, connection, allowed},
		"assumption is named":       {[]string{policy("lan", open)}, connection, "has no condition"},
		"typo beside a right name":  {[]string{policy("lan, lna", open)}, connection, "although it names a NetworkAttachmentDefinition that is missing or invalid: default/lna"},
		"policy for a rival NAD":    {[]string{policy("rival", "ingress: []"), localnetNAD("rival", "lan", 2)}, connection, unknown},
		"few named ports":           {[]string{policy("lan", "ingress: [{ports: [{port: http}]}]")}, connection, allowed},
		"too many named ports":      {append(ports, policy("lan", "ingress: [{ports: [{port: http}]}]")), connection, unknown},
	} {
		t.Run(name, func(t *testing.T) {
			args := strings.Fields(test.line + serveObjects(t, append(workingCluster(), test.objects...)...))
			out, err := printed(t, func() error { return Run(t.Context(), Plugin, args) })
			if !strings.Contains(strings.Join(strings.Fields(out), " "), test.want) {
				t.Errorf("%s: got %v and\n%swant %q", test.line, err, out, test.want)
			}
		})
	}
}

// TestHealthListsPoliciesOnce checks that the workloads' findings and the policies' own come from one list. Two lists could
// contradict each other, and a policy with the conditions of many zones is large.
func TestHealthListsPoliciesOnce(t *testing.T) {
	objects := objectHandler(t, append(workingCluster(), connectionPolicy("lan", "ingress: [{ports: [{port: 0}]}]"))...)
	var lists atomic.Int32
	flags := serveHandler(t, func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/multi-networkpolicies") {
			lists.Add(1)
		}
		objects(w, r)
	})
	out, err := printed(t, func() error { return Run(t.Context(), Plugin, strings.Fields("health --full"+flags)) })
	if lists.Load() != 1 || !strings.Contains(out, "OUTAGE: InvalidPolicy") {
		t.Errorf("health has listed the policies %d times, and ended with %v and\n%s", lists.Load(), err, out)
	}
}
