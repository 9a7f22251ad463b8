// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/connrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/conncheck"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policyquery"
)

// connectionObjects returns a directory with networks, pods and some further objects.
func connectionObjects(t *testing.T, further ...string) string {
	t.Helper()
	nad := func(namespace, name, network string, vlan int) string {
		return fmt.Sprintf(`{apiVersion: k8s.cni.cncf.io/v1, kind: NetworkAttachmentDefinition, metadata: {namespace: %s, name: %s}, spec: {config: '{"cniVersion":"1.0.0",`+
			`"type":"ovn-k8s-cni-overlay","netAttachDefName":"%[1]s/%[2]s","name":%[3]q,"vlanID":%[4]d,"physicalNetworkName":"site","topology":"localnet","ipam":{"type":"dhcp"}}'}}`,
			namespace, name, network, vlan)
	}
	entry := func(key, addr, more string) string {
		return fmt.Sprintf(`%q:{"mac_address":"02:00:00:00:00:01","ipam_mode":"dhcp","ip_addresses":["%s/24"]%s}`, key, addr, more)
	}
	pod := func(namespace, name string, entries ...string) string {
		return fmt.Sprintf("{apiVersion: v1, kind: Pod, metadata: {namespace: %s, name: %s, uid: %[2]s, labels: {app: %[2]s}, annotations: {k8s.ovn.org/pod-networks: '{%[3]s}'}}, "+
			"spec: {nodeName: node1, containers: [{name: app, ports: [{name: http, containerPort: 80}]}]}}", namespace, name, strings.Join(entries, ","))
	}
	const virtual = `,"static":{"virtual_ips":["192.0.2.99"],"grant":{}}`
	const record = `,"port_record":{"plugin":"ovn-k8s-cni-overlay","pod_uid":"old","network":"lan","policies":"p","settings":{"physicalNetworkName":"site","vlanID":1}}`
	const audited = `,"audit_grant":{},"audit_report":{"findings":{"any":{"samples":[{"source":"192.0.2.77"},{"source":"198.51.100.15"}]}}}`
	objects := append([]string{
		nad("default", "lan", "lan", 1), nad("shop", "lan", "lan", 1), nad("default", "dmz", "dmz", 2),
		"{apiVersion: v1, kind: Namespace, metadata: {name: shop, labels: {team: blue}}}",
		pod("default", "web", entry("default/lan", "192.0.2.10", "")),
		pod("default", "db", entry("default/lan", "192.0.2.11", ""), entry("default/dmz", "198.51.100.11", "")),
		pod("default", "proxy", entry("default/lan", "192.0.2.12", virtual), entry("default/dmz", "198.51.100.12", "")),
		pod("default", "standby", entry("default/lan", "192.0.2.13", virtual)),
		pod("default", "old", entry("default/deleted", "192.0.2.14", record)),
		pod("default", "mail", entry("default/dmz", "198.51.100.15", "")),
		pod("default", "overlap", entry("default/dmz", "192.0.2.16", "")),
		pod("default", "legacy", entry("default/lan", "192.0.2.17", audited)),
		pod("default", "starting"),
		pod("shop", "till", entry("shop/lan", "192.0.2.20", "")),
	}, further...)
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "objects.yaml"), []byte("---\n"+strings.Join(objects, "\n---\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

// connectionPolicy returns the policy default/p, which selects all pods.
func connectionPolicy(nads, rules string, conditions ...string) string {
	return fmt.Sprintf("{apiVersion: k8s.cni.cncf.io/v1beta1, kind: MultiNetworkPolicy, metadata: {namespace: default, name: p, generation: 2, "+
		"annotations: {k8s.v1.cni.cncf.io/policy-for: %q}}, spec: {podSelector: {}, %s}, status: {conditions: [%s]}}", nads, rules, strings.Join(conditions, ", "))
}

func egressTo(peer string) string { return "policyTypes: [Egress], egress: [{to: [" + peer + "]}]" }

func TestTraceTo(t *testing.T) {
	const closed, open = "ingress: []", "ingress: [{}]"
	const failed = `{type: Ready-In-Zone-node1, status: "False", observedGeneration: 2, message: too many}`
	for name, test := range map[string]struct {
		policy, args string
		status       error
		want         string
	}{
		"second rule":        {connectionPolicy("lan", "ingress: [{ports: [{port: 1}]}, {ports: [{port: http}]}]"), "web --to db:80", nil, "by spec.ingress[1] of MultiNetworkPolicy default/p"},
		"YAML":               {connectionPolicy("lan", open), "web --to db -o yaml", nil, "rule: spec.ingress[0]"},
		"ping needs no port": {connectionPolicy("lan", "ingress: [{ports: [{protocol: TCP}]}]"), "web --to db", exitDenied, "no ingress rule of MultiNetworkPolicy default/p"},
		"invalid":            {connectionPolicy("lan", "ingress: [{}, {ports: [{port: 0}]}]", failed), "web --to db", exitDenied, "spec.ingress[1].ports[0].port"},
		"misspelled NAD":     {connectionPolicy("lna", closed), "web --to db", nil, "missing or invalid: default/lna"},
		"no NAD":             {connectionPolicy("", closed), "web --to db", nil, "default/p has no effect"},
		"other NAD":          {connectionPolicy("shop/lan", closed), "web --to db", exitDenied, "default/p"},
		"deleted NAD in use": {connectionPolicy("deleted", closed), "web --to db", exitDenied, "default/p"},
		"retained policy":    {connectionPolicy("gone", closed), "web --to old", exitDenied, "default/p"},
		"two networks":       {connectionPolicy("lan", closed), "proxy --to db", exitDenied, "on some of these paths"},
		"chosen network":     {connectionPolicy("lan", closed), "proxy --to db --network dmz", nil, "198.51.100.11"},
		"routed":             {connectionPolicy("lan", egressTo("{podSelector: {}}")), "web --to mail", exitDenied, "on different networks"},
		"overlapping subnet": {connectionPolicy("dmz", closed), "web --to 192.0.2.16", exitDenied, "on some of these paths"},
		"shared virtual IP":  {connectionPolicy("lan", egressTo("{podSelector: {matchLabels: {app: standby}}}")), "web --to 192.0.2.99", nil, "pod default/proxy"},
		"audited address":    {connectionPolicy("lan", egressTo("{podSelector: {}}")), "web --to 192.0.2.77", exitDenied, "only in audit mode"},
		"forged address":     {connectionPolicy("dmz", closed), "web --to 198.51.100.15", exitDenied, "to pod default/mail"},
		"outside source":     {connectionPolicy("lan", closed), "203.0.113.1 --to web:22", exitDenied, "share no known subnet"},
		"controller's limit": {connectionPolicy("lan", open, failed), "web --to db", exitUnknown, "too many"},
		"limit and lost NAD": {connectionPolicy("lan, gone", open, failed), "web --to db", exitUnknown, "too many"},
		"closed and failed":  {connectionPolicy("lan, gone", closed, failed), "web --to db", exitDenied, "default/p"},
		"not yet applied":    {connectionPolicy("lan", open, strings.Replace(failed, "2", "1", 1)), "web --to db", nil, "earlier rules"},
	} {
		t.Run(name, func(t *testing.T) {
			args := append(strings.Fields(test.args), "--objects", connectionObjects(t, test.policy))
			out, err := printed(t, func() error { return runTrace(t.Context(), args) })
			if !errors.Is(err, test.status) || !strings.Contains(strings.Join(strings.Fields(out), " "), test.want) {
				t.Errorf("got %v and\n%swant %v and %q", err, out, test.status, test.want)
			}
		})
	}
}

func TestTraceToErrors(t *testing.T) {
	dir := connectionObjects(t)
	for args, want := range map[string]string{
		"web --to web":                 "the same workload",
		"web --to starting":            "has no address",
		"web --to nobody":              "not found",
		"web --to=":                    "flag --to",
		"web --to 2001:db8::1":         "different IP versions",
		"192.0.2.1 --to 192.0.2.2":     "no workload",
		"web --to db --network dmz":    `flag --network: "dmz"`,
		"web --to db --watch":          "can't be used together",
		"network lan --to 192.0.2.1:1": "flag --to is only for",
	} {
		if err := runTrace(t.Context(), append(strings.Fields(args), "--objects", dir)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("trace %s gives %v, want %q", args, err, want)
		}
	}
}

func TestCompletionOfDestination(t *testing.T) {
	dir := connectionObjects(t)
	for typed, want := range map[string]string{"pod/shop/t": "pod/shop/till\n", "vm/db:53/u": "vm/db:53/udp\n"} {
		out, err := printed(t, func() error {
			return Run(t.Context(), completer, []string{"trace", "web", "--objects", dir, "--to", typed})
		})
		if err != nil || !strings.HasPrefix(out, want) {
			t.Errorf("%q is completed to %q, %v; want %q", typed, out, err, want)
		}
	}
}

// withoutRights is a cluster in which a user may not read some things, each written as "RESOURCE/NAMESPACE".
type withoutRights struct {
	cluster
	forbidden []string
}

func (c withoutRights) check(resource, namespace string) error {
	if namespace == "" || slices.Contains(c.forbidden, resource+"/"+namespace) {
		return apierrors.NewForbidden(corev1.Resource(resource), "", errors.New("no right"))
	}
	return nil
}

func (c withoutRights) GetPod(ctx context.Context, namespace, name string) (*corev1.Pod, error) {
	if err := c.check("pods", namespace); err != nil {
		return nil, err
	}
	return c.cluster.GetPod(ctx, namespace, name)
}

func (c withoutRights) EachPod(ctx context.Context, namespace, node string, see func([]corev1.Pod) error) error {
	if err := c.check("pods", namespace); err != nil {
		return err
	}
	return c.cluster.EachPod(ctx, namespace, node, see)
}

func (c withoutRights) EachPolicy(ctx context.Context, namespace string, see func(*unstructured.Unstructured)) error {
	if err := c.check("policies", namespace); err != nil {
		return err
	}
	return c.cluster.EachPolicy(ctx, namespace, see)
}

func (c withoutRights) NADConfig(ctx context.Context, namespace, name string) (string, error) {
	if err := c.check("nads", namespace); err != nil {
		return "", err
	}
	return c.cluster.NADConfig(ctx, namespace, name)
}

func (c withoutRights) NamespaceLabels(ctx context.Context, name string) (map[string]string, error) {
	if err := c.check("namespaces", name); err != nil {
		return nil, err
	}
	return c.cluster.NamespaceLabels(ctx, name)
}

func TestTraceToWithFewRights(t *testing.T) {
	const own, blue = "{podSelector: {}}", "{namespaceSelector: {matchLabels: {team: blue}}}"
	const byName = "{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: shop}}}"
	// want has the verdicts for the egress of the pod web, for the ingress of its destination, and for the whole.
	for _, test := range []struct{ forbidden, nads, peer, to, want string }{
		{"nads/default namespaces/default", "lan", own, "db", "allowed allowed allowed"},
		{"", "lan", own, "192.0.2.11", "allowed allowed allowed"},
		{"", "lan", own, "192.0.2.20", "denied unknown denied"},
		{"", "lan", "", "192.0.2.77", "allowed unknown unknown"},
		{"", "lan", blue, "192.0.2.20", "unknown unknown unknown"},
		{"", "lan", "{ipBlock: {cidr: 192.0.2.0/24}}", "192.0.2.20", "allowed unknown unknown"},
		{"pods/shop", "lan", "{ipBlock: {cidr: 192.0.2.0/24}}", "pod/shop/till", "unknown unknown unknown"},
		{"pods/shop", "lan", own, "pod/shop/till", "denied unknown denied"},
		{"pods/shop", "lan", "", "vm/shop/till", "allowed unknown unknown"},
		{"policies/shop", "lan", blue, "pod/shop/till", "allowed unknown unknown"},
		{"namespaces/shop", "lan", blue, "pod/shop/till", "unknown allowed unknown"},
		{"namespaces/shop", "lan", byName, "pod/shop/till", "allowed allowed allowed"},
		{"nads/shop", "lan", blue, "pod/shop/till", "unknown allowed unknown"},
		{"nads/shop", "shop/lan", blue, "db", "unknown allowed unknown"},
	} {
		all, err := openDirectory(connectionObjects(t, connectionPolicy(test.nads, egressTo(test.peer))))
		if err != nil {
			t.Fatal(err)
		}
		from := withoutRights{all, strings.Fields(test.forbidden)}
		to, parseErr := parseDestination(test.to)
		source, sourceErr := hostArg{workload: resourceArg{kind: "pod", name: "web"}}.target(t.Context(), from, "default")
		destination, destinationErr := to.target(t.Context(), from, "default")
		paths, err := conncheck.Collect(t.Context(), from, conncheck.Question{From: source, To: destination, Service: to.service})
		if err := errors.Join(parseErr, sourceErr, destinationErr, err); err != nil {
			t.Fatalf("%+v: %v", test, err)
		}
		result := connrules.JudgeConnection(to.service, paths)
		got := fmt.Sprintf("%s %s %s", result.Paths[0].Source.Verdict, result.Paths[0].Destination.Verdict, result.Verdict)
		text := conncheck.Text(result, 1000)
		if got != test.want || strings.Contains(got, "unknown") != strings.Contains(text, "you may not read") {
			t.Errorf("%+v: got\n%s", test, text)
		}
	}
}

// canonical returns the destination with nothing abbreviated.
func (d destinationArg) canonical() string {
	host := path.Join(d.workload.kind, d.workload.namespace, d.workload.name)
	if d.addr.IsValid() {
		host = strings.TrimSuffix(netip.AddrPortFrom(d.addr, 0).String(), ":0")
	}
	if d.workload.kind == addressKind {
		host = "[" + d.workload.name + "]"
	}
	if d.service.Protocol == policyquery.ICMP {
		return host
	}
	return fmt.Sprintf("%s:%d/%s", host, d.service.Port, d.service.Protocol)
}

var validDestinations = map[string]string{
	"vm/db:5432":             "vm/db:5432/TCP",
	"vmi/shop/db:53/udp":     "vm/shop/db:53/UDP",
	" 192.0.2.1:80\r":        "192.0.2.1:80/TCP",
	"192.0.2.1(Preferred)":   "192.0.2.1",
	"192.0.2.1/24:53/udp":    "192.0.2.1:53/UDP",
	"0100.5056.0abc.0d:80":   "[0100.5056.0abc.0d]:80/TCP",
	"web":                    "pod/web",
	"pod/udp:65535/SCTP":     "pod/udp:65535/SCTP",
	"192.0.2.1":              "192.0.2.1",
	"[::ffff:192.0.2.1]:1":   "192.0.2.1:1/TCP",
	"2001:db8::1:80":         "[2001:db8::1:80]",
	"[2001:db8::1]:443/sctp": "[2001:db8::1]:443/SCTP",
}

func TestParseDestination(t *testing.T) {
	for text, want := range validDestinations {
		if got, err := parseDestination(text); err != nil || got.canonical() != want {
			t.Errorf("%q gives %s, %v; want %s", text, got.canonical(), err, want)
		}
	}
	for text, want := range map[string]string{
		"":                   "is not TYPE/NAME",
		"vm/db:":             `port ""`,
		"vm/db:0":            `port "0"`,
		"vm/db:65536":        `port "65536"`,
		"vm/db:http":         `port "http"`,
		"vm/db:1/icmp":       `protocol "icmp"`,
		"svc/db:80":          `resource type "svc"`,
		"192.0.2.300:80":     "is not an IP address",
		"192.0.2.0/24":       "is not an IP address",
		"pod/../x":           "is not an IP address, or the name",
		"2001:db8::1:53/udp": "[2001:db8::1]:443",
		"[2001:db8::1]80":    "must be HOST",
		"[web]:80":           "must be HOST",
		"224.0.0.18":         "must be a unicast address",
		"2001:db8::1%net1":   "without a zone",
	} {
		if _, err := parseDestination(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q gives the error %v, want %q", text, err, want)
		}
	}
}

func FuzzParseDestination(f *testing.F) {
	for text := range validDestinations {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		d, err := parseDestination(text)
		if err != nil {
			return
		}
		if d.addr.IsValid() == (d.workload.name != "") || (d.service.Port == 0) != (d.service.Protocol == policyquery.ICMP) {
			t.Fatalf("%q gives %+v", text, d)
		}
		if again, err := parseDestination(d.canonical()); err != nil || again != d {
			t.Fatalf("%q gives %+v, but %q gives %+v, %v", text, d, d.canonical(), again, err)
		}
	})
}
