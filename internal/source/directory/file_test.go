// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package directory

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/text/encoding/unicode"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	webYAML    = "apiVersion: v1\nkind: Pod\nmetadata: {namespace: ns, name: web, uid: u1}\n"
	dbYAML     = "apiVersion: v1\nkind: Pod\nmetadata: {namespace: ns, name: db, uid: u2}\n"
	policyYAML = `apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata:
  namespace: ns
  name: closed
  annotations: {k8s.v1.cni.cncf.io/policy-for: lan}
spec:
  podSelector: {}
`
	networkYAML = `apiVersion: k8s.ovn.org/v1
kind: ClusterUserDefinedNetwork
metadata: {name: lan}
spec:
  namespaceSelector: {}
  network:
    topology: Localnet
    localnet: {role: Secondary, physicalNetworkName: physnet, ipam: {mode: DHCP}, vlan: {mode: Access, access: {id: 310}}}
`
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func edit(text, from, to string) string { return strings.Replace(text, from, to, 1) }

// names returns the objects of a directory, as sorted namespace/name.
func names(d *Dir) string {
	var all []string
	for _, key := range d.keys() {
		all = append(all, key.Namespace+"/"+key.Name)
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

// wantProblem checks that a problem has this text; "" stands for no problems.
func wantProblem(t *testing.T, problems []string, want string) {
	t.Helper()
	if got := strings.Join(problems, "\n"); !strings.Contains(got, want) || want == "" && got != "" {
		t.Errorf("problems = %s\nwant %q", got, want)
	}
}

func annotateWeb(t *testing.T, d *Dir) error {
	return d.AnnotatePod(t.Context(), "ns", "web", "u1", "new", func(string) (string, error) { return "x", nil })
}

// runOnce starts and stops the controller's source.
func runOnce(t *testing.T, dir string) *Dir {
	t.Helper()
	d := open(t, dir)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	if err := d.Run(ctx, func(_, _, _ string) {}, cancel); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	return d
}

func TestSampleDirectories(t *testing.T) {
	for name, want := range map[string]struct{ objects, problem string }{
		"comment-before-marker":   {"default/closed default/lan default/web", ""},
		"kind-list":               {"default/lan", ""},
		"cudn-in-directory":       {"/lan default/lan default/web", ""},
		"policy-kind-case":        {"default/lan default/web", `file c.yaml: line 1: ignoring object "closed": unknown kind "MultinetworkPolicy" (did you mean "MultiNetworkPolicy"?)`},
		"policies-without-marker": {"default/lan default/other default/web", `file c.yaml: line 13: duplicate key "metadata" hides an object; separate objects with a line "---"`},
	} {
		d := open(t, filepath.Join("testdata", name))
		if got := names(d); got != want.objects {
			t.Errorf("%s: objects = %s, want %s", name, got, want.objects)
		}
		wantProblem(t, d.FileProblems(), want.problem)
	}
}

func TestExamplesAreRead(t *testing.T) {
	for name, want := range map[string]int{"network-qos.yaml": 2, "multi-network-policy.yaml": 1, "network.yaml": 1} {
		if f := load("../../../deploy/examples/" + name); len(f.entries) != want || len(f.problems) > 0 {
			t.Errorf("%s: %d objects with problems %q, want %d without", name, len(f.entries), f.problems, want)
		}
	}
}

// twoPods returns files with the pods ns/web and ns/db.
func twoPods() map[string]string {
	web, db := pod("ns", "web", "u1"), pod("ns", "db", "u2")
	both := webYAML + "---\n" + dbYAML
	utf16, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(both)
	list := `{"apiVersion":"v1","kind":"List","items":[` + web + "," + db + "]}"
	return map[string]string{
		"documents":       both,
		"empty documents": "---\n---\n# a\n--- # b\n" + dbYAML + "---\n---\n" + webYAML + "---\n# c",
		"end markers":     webYAML + "...\n---\n" + dbYAML + "...\n",
		"CRLF":            strings.ReplaceAll(both, "\n", "\r\n"),
		"UTF-16":          utf16,
		"BOM":             "\ufeff" + web + db,
		"JSON stream":     db + "\n" + web,
		"JSON and YAML":   web + "\n---\n" + dbYAML,
		"JSON escapes":    "\t" + edit(list, `"uid"`, `"annotations":{"a\/b":"\ud83d\ude00"},"uid"`),
		"full buffer":     fmt.Sprintf("%4096s", list),
		"nested List":     "kind: List\nitems:\n- " + list,
		"PodList":         "apiVersion: v1\nkind: PodList\nitems:\n- metadata: {namespace: ns, name: web, uid: u1}\n- " + db,
		"merge keys":      "apiVersion: v1\nkind: PodList\nitems:\n- metadata: &m {namespace: ns, name: web, uid: u1, annotations: {a: 'no'}}\n- metadata: {<<: *m, name: db, uid: u2}",
	}
}

func TestFormatsAreReadAndAnnotated(t *testing.T) {
	for name, text := range twoPods() {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			put(t, dir, "a.yaml", text)
			before := open(t, dir)
			wantProblem(t, before.FileProblems(), "")
			must(t, annotateWeb(t, open(t, dir)))
			after := open(t, dir)
			wantProblem(t, after.FileProblems(), "")
			if names(after) != "ns/db ns/web" || after.Pod("ns", "web").Annotations["new"] != "x" {
				t.Errorf("objects = %s, web = %v", names(after), after.Pod("ns", "web"))
			}
			if diff := cmp.Diff(before.Pod("ns", "db"), after.Pod("ns", "db")); diff != "" {
				t.Errorf("the other pod (-before +after):\n%s", diff)
			}
		})
	}
}

func TestAnnotatingLosesNothing(t *testing.T) {
	const head, tail = "# mine\nkind: [\n--- # web\n", "---\nkind: Unknown # too"
	dir := t.TempDir()
	put(t, dir, "a.yaml", head+webYAML+tail)
	d := open(t, dir)
	must(t, annotateWeb(t, d))
	content := func() string {
		data, err := os.ReadFile(filepath.Join(dir, "a.yaml"))
		must(t, err)
		return string(data)
	}
	if got := content(); !strings.HasPrefix(got, head) || !strings.HasSuffix(got, tail) {
		t.Errorf("file = %q, want the other documents unchanged", got)
	}
	for text, want := range map[string]string{
		policyYAML + webYAML: "hides an object",
		webYAML + "spec: [":  "syntax error",
		fmt.Sprint(pod("ns", "web", "u1"), strings.Repeat(" ", limit.FileBytes-100)): "limit of 2 MiB",
	} {
		put(t, dir, "a.yaml", text)
		if err := annotateWeb(t, d); err == nil || !strings.Contains(err.Error(), want) || content() != text {
			t.Errorf("error = %v, want %q and the file unchanged", err, want)
		}
	}
}

func TestMistakesAreReported(t *testing.T) {
	for _, test := range []struct{ text, objects, problem string }{
		{"# " + pod("ns", "web", "u1"), "", ""},
		{edit(webYAML, "namespace: ns, ", ""), "default/web", ""},
		{edit(webYAML, "namespace", "Namespace"), "", `unknown field "metadata.Namespace"`},
		{edit(webYAML, "kind", "Kind"), "", `field "kind" must be set`},
		{edit(webYAML, "apiVersion: v1\n", ""), "ns/web", `field apiVersion: ""`},
		{edit(webYAML, "uid", "labels: {a: 1}, uid"), "", `labels" has a value of the wrong type (number)`},
		{edit(webYAML, "name: web", "name: 7"), "", `"metadata.name" has a value of the wrong type (number)`},
		{edit(webYAML, "namespace: ns", "namespace: no"), "", `"metadata.namespace" has a value of the wrong type (bool)`},
		{edit(webYAML, "kind: Pod", "kind: [Pod]"), "", `"kind" has a value of the wrong type (array)`},
		{edit(policyYAML, "lan}", "lan, ticket: 7}"), "ns/closed", `wrong type (number) for key "ticket"`},
		{webYAML + "spec: {nodename: a}", "ns/web", `unknown field "spec.nodename"`},
		{webYAML + "---\n" + dbYAML + "kind: Pod", "ns/db ns/web", `line 8: duplicate key "kind"`},
		{edit(pod("ns", "web", "u1"), `"uid"`, `"uid":"u0","uid"`), "ns/web", `duplicate key "metadata.uid"`},
		{webYAML + "---\na: b\nc: d: e\n---\n" + dbYAML, "ns/db ns/web", "syntax error near line 6"},
		{webYAML + "---\n" + webYAML, "ns/web", "the file has it already"},
		{webYAML + "...\n" + dbYAML, "", "text follows the end"},
		{webYAML + "----\n" + dbYAML, "", "separator"},
		{"kind: List\nItems: []", "", `field "items"`},
		{"[" + pod("ns", "web", "u1") + "]", "", "use kind List"},
		{strings.Repeat("#", limit.FileBytes+1), "", "limit of 2 MiB"},
		{"a: &a " + strings.Repeat("x", 50000) + "\nb: [" + strings.Repeat("*a,", 1000) + "]", "", "aliases expanded"},
		{"a: &a [*a]", "", "levels deep"},
		{edit(networkYAML, "vlan", "VLAN"), "", `unknown field "spec.network.localnet.VLAN"`},
		{edit(networkYAML, ", access: {id: 310}", ""), "", "must have mode Access and an access.id"},
		{edit(networkYAML, "310", "5000"), "", "5000"},
		{edit(networkYAML, "DHCP", "dhcp"), "", "ipam.mode DHCP"},
		{edit(networkYAML, "  namespaceSelector: {}\n", ""), "", "spec.namespaceSelector must be set"},
		{edit(networkYAML, "lan}", "lan, annotations: {ovn-dhcp-ipam/answer: OVN}}"), "", `ovn-dhcp-ipam/answer: Invalid value: "OVN"`},
		{edit(networkYAML, "lan}", "lan, annotations: {ovn-dhcp-ipam/answer: ovn, ovn-dhcp-ipam/learn: all}}"), "", "can't be combined"},
		{edit(networkYAML, "lan}", "lan, annotations: {ovn-dhcp-ipam/lern: all}}"), "/lan default/lan", "unknown annotation ovn-dhcp-ipam/lern"},
	} {
		dir := t.TempDir()
		put(t, dir, "a.yaml", test.text)
		d := open(t, dir)
		if got := names(d); got != test.objects {
			t.Errorf("%.200q: objects = %q, want %q", test.text, got, test.objects)
		}
		wantProblem(t, d.FileProblems(), test.problem)
	}
}

func TestMistakeKeepsPolicyAcrossRestarts(t *testing.T) {
	for name, text := range map[string]string{
		"kind":          edit(policyYAML, "Policy", "Polcy"),
		"syntax":        policyYAML + "\tx",
		"duplicate key": policyYAML + "  podSelector: {matchLabels: {a: b}}",
		"no marker":     policyYAML + dbYAML,
		"annotations":   edit(policyYAML, "annotations", "Annotations"),
		"number":        edit(policyYAML, "lan}", "lan, ticket: 7}"),
		"namespace":     edit(policyYAML, "namespace", "nameSpace"),
		"empty":         "",
		"too large":     strings.Repeat("#", limit.FileBytes+1),
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			put(t, dir, "p.yaml", policyYAML)
			running := runOnce(t, dir)
			want := running.Object(kindPolicy, "ns", "closed")
			check := func(d *Dir) {
				t.Helper()
				if diff := cmp.Diff(want, d.Object(kindPolicy, "ns", "closed")); diff != "" {
					t.Errorf("policy (-want +got):\n%s", diff)
				}
				wantProblem(t, d.FileProblems(), "stays in effect for MultiNetworkPolicy ns/closed")
			}
			put(t, dir, "p.yaml", text)
			must(t, running.scan())
			check(running)

			must(t, os.Remove(filepath.Join(dir, "p.yaml"))) // as an editor saves
			must(t, running.scan())
			running.saveLastGood()
			put(t, dir, "p.yaml", text)
			must(t, running.scan())
			check(running)
			check(runOnce(t, dir))
			check(runOnce(t, dir))

			must(t, os.Remove(filepath.Join(dir, "p.yaml")))
			runOnce(t, dir)
			put(t, dir, "p.yaml", "kind: [")
			if got := names(runOnce(t, dir)); got != "" {
				t.Errorf("deleted objects are back: %s", got)
			}
		})
	}
}

func TestNetworkFollowsNamespaces(t *testing.T) {
	dir := t.TempDir()
	put(t, dir, "lan.yaml", edit(networkYAML, "{}", "{matchLabels: {team: a}}"))
	d := open(t, dir)
	d.SetPluginType("ovn-dhcp")
	d.takeUntold()
	const namespace = "apiVersion: v1\nkind: Namespace\nmetadata: {name: ns, labels: {team: a}}"
	for i, step := range []struct {
		file, text string
		want       bool
	}{
		{"ns.yaml", namespace, true},
		{"ns.yaml", edit(namespace, "team", "other"), false},
		{"lan.yaml", networkYAML, true},
		{"ns.yaml", "#", false},
		{"web.yaml", webYAML, true},
		{"lan.yaml", "#", false},
		{"all.yaml", networkYAML + "---\n" + namespace, true},
	} {
		put(t, dir, step.file, step.text)
		must(t, d.scan())
		config, err := User{d}.NADConfig(t.Context(), "ns", "lan")
		if told := d.takeUntold()[Key{kindNAD, "ns", "lan"}]; (err == nil) != step.want || !told {
			t.Fatalf("step %d: error = %v, change reported = %v, want a NAD: %v", i, err, told, step.want)
		}
		if !step.want {
			continue
		}
		conf, err := podnet.ParseNetConf([]byte(config))
		if err != nil || conf.VLANID != 310 || conf.Type != "ovn-dhcp" || conf.Name != "cluster_udn_lan" {
			t.Errorf("step %d: config = %s, error = %v", i, config, err)
		}
	}
}

func TestObjectProblems(t *testing.T) {
	dir := t.TempDir()
	put(t, dir, "base.yaml", networkYAML+"---\n"+webYAML)
	for text, want := range map[string]string{
		policyYAML: "",
		edit(policyYAML, "podSelector", "podselector"): "file p.yaml: MultiNetworkPolicy ns/closed: spec.podselector",
		edit(policyYAML, "lan}", "lna}"):               "ns/lna does not exist",
		edit(policyYAML, ": ns", ": sn"):               `no effect, because namespace "sn" has no pods`,
	} {
		put(t, dir, "p.yaml", text)
		wantProblem(t, open(t, dir).ObjectProblems(""), want)
	}
}

func TestWarningsOfTheNodeAreShown(t *testing.T) {
	dir := t.TempDir()
	put(t, dir, "web.yaml", webYAML)
	d := open(t, dir)
	for _, eventType := range []string{corev1.EventTypeNormal, corev1.EventTypeWarning} {
		must(t, d.AnnotatedEvent(t.Context(), "ns", "web", "u1", eventType, "R", "m", map[string]string{"a": "b"}))
	}
	var got []string
	must(t, User{d}.EachWarning(t.Context(), "", "", func(e *corev1.Event) {
		got = append(got, e.Type, e.Source.Component, e.Annotations["a"])
	}))
	if want := []string{"Warning", "ovn-dhcp-ipam-node", "b"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestUpperCaseExtensionIsReported(t *testing.T) {
	dir := t.TempDir()
	put(t, dir, "p.YAML", policyYAML)
	wantProblem(t, open(t, dir).FileProblems(), "file p.YAML: the file is ignored: its extension must be in lower case")
}

func TestMistypedValueHidesNoOtherKey(t *testing.T) {
	const nad = "{apiVersion: k8s.cni.cncf.io/v1, kind: NetworkAttachmentDefinition, metadata: {namespace: ns, name: lan}}"
	dir := t.TempDir()
	put(t, dir, "policy.yaml", edit(policyYAML, "lan}", "lan, ticket: 7, owner: null}"))
	put(t, dir, "others.yaml", nad+"\n---\n"+webYAML+"---\n{apiVersion: v1, kind: Namespace, metadata: {name: ns, labels: {team: red, audited: true}}}")
	put(t, dir, "pod.yaml", edit(dbYAML, "namespace: ns", "labels: {version: 2}"))
	d := open(t, dir)
	wantProblem(t, d.ObjectProblems(""), "")
	if got := d.Object("Namespace", "", "ns").GetLabels()["team"]; got != "red" {
		t.Errorf("label team = %q, want red", got)
	}
	if problems := strings.Join(d.FileProblems(), "\n"); strings.Contains(problems, "metadata.namespace") || !strings.Contains(problems, `key "version"`) {
		t.Errorf("problems of a pod with a number as a label:\n%s", problems)
	}
}
