// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package status

import (
	"encoding/json"
	"fmt"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/kube-openapi/pkg/validation/spec"
	"k8s.io/kube-openapi/pkg/validation/strfmt"
	"k8s.io/kube-openapi/pkg/validation/validate"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

var now = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

func served(nad string) bool { return strings.HasPrefix(nad, "default/lan") }

func pod(name, selection, annotation string) *corev1.Pod {
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name, UID: types.UID(name), Annotations: map[string]string{podnet.SelectionAnnotation: selection, podnet.Annotation: annotation}},
		Spec:       corev1.PodSpec{NodeName: "node1"},
	}
}

// warning returns an Event of the node daemon on a pod.
func warning(pod, reason, message string, at time.Time) *corev1.Event {
	return &corev1.Event{
		InvolvedObject: corev1.ObjectReference{UID: types.UID(pod)}, Reason: reason, Message: message, LastTimestamp: metav1.NewTime(at),
		Source: corev1.EventSource{Component: "ovn-dhcp-ipam-node"},
	}
}

func entry(address, state string) string {
	return fmt.Sprintf(`{"default/lan":{"ip_addresses":[%q],"mac_address":"7e:c9:bb:84:00:55","gateway_ips":["10.1.192.1"],"ipam_mode":"dhcp",`+
		`"dhcp":{"state":%q,"expires":"2026-01-02T04:04:05Z","server":"10.1.192.1"}}}`, address, state)
}

// examples returns attachments in every state.
func examples() []Attachment {
	var reported Problems
	for reason, message := range map[string]string{"DHCPLeaseLost": "x", "PortNotBound": "port p of attachment default/lan should be bound\x1b[2J"} {
		e := warning("web", reason, message, now.Add(-time.Minute))
		if reason == podevent.PortNotBound {
			e.Source.Component = podevent.ControllerComponent
		}
		reported.Add(e)
	}
	vm := pod("vm", "default/lan", entry("10.1.192.9/24", "open"))
	vm.Labels = map[string]string{"vm.kubevirt.io/name": "db"}
	target := vm.DeepCopy()
	target.Name, target.Labels["kubevirt.io/migrationJobUID"] = "vm2", "job"
	var out []Attachment
	for _, p := range []*corev1.Pod{
		pod("web", "default/lan,default/other,default/none", entry("10.1.192.142/24", "bound")), vm, target,
		pod("new", "default/lan,default/lan", ""),
		pod("lost", "default/lan", `{"default/lan":{"mac_address":"7e:c9:bb:84:00:55","ipam_mode":"dhcp","dhcp":{"state":"lost"}}}`),
		pod("broken", "default/lan", `{"default/lan":{"mac_address":"x"}}`),
		pod("upstream", "default/other", `{"default":{"ip_addresses":["10.0.0.2/24"],"mac_address":"0a:58:0a:00:00:02"}}`),
	} {
		out = append(out, Of(p, served, reported)...)
	}
	return out
}

func TestTable(t *testing.T) {
	var b strings.Builder
	p, err := NewPrinter(&b, "", false, func() time.Time { return now })
	if err != nil {
		t.Fatal(err)
	}
	all := examples()
	for _, page := range [][]Attachment{all[:1], all[1:]} {
		if err := p.Print(page); err != nil {
			t.Fatal(err)
		}
	}
	if err := p.End([]string{"Events: forbidden"}); err != nil {
		t.Fatal(err)
	}
	want := `NAMESPACE   POD   NODE    NETWORK       MAC                 ADDRESS           LEASE   EXPIRES   PORT      PROBLEMS
shop        web   node1   default/lan   7e:c9:bb:84:00:55   10.1.192.142/24   bound   1h0m0s+   address   PortNotBound (1m0s ago)
shop        vm       node1   default/lan     7e:c9:bb:84:00:55   10.1.192.9/24     open      1h0m0s+   open       -
shop        vm2      node1   default/lan     7e:c9:bb:84:00:55   10.1.192.9/24     open      1h0m0s+   disabled   -
shop        new      node1   default/lan     -                   -                 pending   -         -          -
shop        new      node1   default/lan/1   -                   -                 pending   -         -          -
shop        lost     node1   default/lan     7e:c9:bb:84:00:55   -                 lost      -         dhcp       DHCPLeaseLost
shop        broken   node1   default/lan     -                   -                 pending   -         -          InvalidAnnotation
not read: Events: forbidden
`
	if diff := cmp.Diff(want, b.String()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// TestProblems checks that the latest problem of each reason and network is kept.
func TestProblems(t *testing.T) {
	var all Problems
	for _, e := range []struct {
		reason, message string
		second          int64 // 0 for none
	}{
		{"A", "old", 2}, {"B", "timeless", 0}, {"A", "new", 3}, {"A", "older", 1}, {"A", "timeless", 0}, {"B", "timed", 1},
		{"A", "lost 10.1.192.9 on network lan: x", 1}, {"A", "network lan2: x", 1}, {"A", "network lan: y", 2},
	} {
		var at time.Time
		if e.second > 0 {
			at = time.Unix(e.second, 0)
		}
		all.Add(warning("web", e.reason, e.message, at))
	}
	var got []string
	for _, p := range all.byPod["web"] {
		got = append(got, fmt.Sprint(p.Reason, " ", p.Message, " ", p.Time.Unix()))
	}
	if diff := cmp.Diff([]string{"A new 3", "B timed 1", "A network lan: y 2", "A network lan2: x 1"}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if all.Forget("web"); all.kept != 0 || len(all.byPod) != 0 {
		t.Errorf("after Forget: %+v", all)
	}
}

// TestBinding checks that a binding is only said to be what is known of it.
func TestBinding(t *testing.T) {
	bound, waiting := entry("10.1.192.142/24", "bound"), `{"default/lan":{"mac_address":"7e:c9:bb:84:00:55","ipam_mode":"dhcp"}}`
	const failed = "port p of attachment default/lan should be bound on chassis c, but is not"
	for _, test := range []struct {
		annotation, problem string
		unread              bool
		want                string
	}{
		{bound, "", false, BindingBound}, {bound, "", true, ""}, {waiting, "", false, ""},
		{bound, failed, false, BindingFailed}, {waiting, failed, false, BindingFailed},
		{bound, strings.ReplaceAll(failed, "default/lan", "default/lan/1"), false, ""},
	} {
		reported := Problems{Unread: test.unread}
		if test.problem != "" {
			reported.Add(warning("web", podevent.PortNotBound, test.problem, now))
		}
		if got := Of(pod("web", "", test.annotation), served, reported); len(got) != 1 || got[0].Binding != test.want {
			t.Errorf("%+v: got %+v", test, got)
		}
	}
}

// TestWatchedJSON checks that each attachment is a whole line as soon as it is printed.
func TestWatchedJSON(t *testing.T) {
	var b strings.Builder
	p, err := NewPrinter(&b, "json", true, nil)
	if err != nil {
		t.Fatal(err)
	}
	for i, a := range examples() {
		if err := p.Print([]Attachment{a}); err != nil {
			t.Fatal(err)
		}
		lines := strings.SplitAfter(b.String(), "\n")
		var got Attachment
		if err := json.Unmarshal([]byte(lines[i]), &got); err != nil || got.Pod != a.Pod || lines[i+1] != "" {
			t.Errorf("line %d is %q: %v", i, lines[i], err)
		}
	}
}

// TestSchema checks that the output in JSON and YAML matches the schema.
func TestSchema(t *testing.T) {
	data, err := os.ReadFile("../../../docs/reference/status.schema.json")
	if err != nil {
		t.Fatal(err)
	}
	schema := &spec.Schema{}
	if err := json.Unmarshal(data, schema); err != nil {
		t.Fatal(err)
	}
	validator := validate.NewSchemaValidator(schema, nil, "", strfmt.Default)
	check := func(text string) error {
		var document any
		if err := yaml.Unmarshal([]byte(text), &document); err != nil {
			return err
		}
		return validator.Validate(document).AsError()
	}
	for _, format := range []string{"json", "yaml"} {
		for _, all := range [][]Attachment{nil, examples(), adoptingGuest(`"dhcp":{"state":"bound"},"claims":{"addresses":["10.1.192.30"]},"adoption":{`+granted+`}`, nil)} {
			var b strings.Builder
			p, err := NewPrinter(&b, format, false, time.Now)
			if err != nil {
				t.Fatal(err)
			}
			for i := range all {
				if err := p.Print(all[i : i+1]); err != nil {
					t.Fatal(err)
				}
			}
			if err := p.End([]string{"Events: forbidden"}); err != nil {
				t.Fatal(err)
			}
			if err := check(b.String()); err != nil {
				t.Errorf("%s: %v:\n%s", format, err, b.String())
			}
			if broken := strings.ReplaceAll(b.String(), "bound", "tied"); broken != b.String() && check(broken) == nil {
				t.Errorf("%s: the schema takes a state that there isn't", format)
			}
		}
	}
	if _, err := NewPrinter(nil, "xml", false, time.Now); err == nil {
		t.Error("xml is taken")
	}
}

// discard is a writer that only counts bytes.
type discard int

func (d *discard) Write(b []byte) (int, error) { *d += discard(len(b)); return len(b), nil }

// TestMemory checks that neither problems nor printing take more memory for more pods.
func TestMemory(t *testing.T) {
	const more = 2000
	var out discard
	p, err := NewPrinter(&out, "wide", false, time.Now)
	if err != nil {
		t.Fatal(err)
	}
	heap := func() uint64 {
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	var reported Problems
	message := strings.Repeat("it failed, ", 80)
	name := func(i int) string { return fmt.Sprint("pod-", i) }
	report := func(i int) { reported.Add(warning(name(i), podevent.PortSecurityOpen, message+name(i), now)) }
	empty := heap()
	for i := range MaxProblems {
		report(i)
	}
	full := heap()
	for i := range more {
		report(i) // again
		report(MaxProblems + i)
		if err := p.Print(Of(pod(name(i), "default/lan", entry("10.1.192.142/24", "open")), served, reported)); err != nil {
			t.Fatal(err)
		}
	}
	if after := heap(); full > empty+8<<20 || after > full+1<<20 {
		t.Errorf("the heap has grown from %d to %d bytes with %d problems, and to %d with %d more", empty, full, MaxProblems, after, more)
	}
	if !reported.Dropped || reported.kept != MaxProblems {
		t.Errorf("%d problems are kept, want %d", reported.kept, MaxProblems)
	}
	if out < more*400 {
		t.Errorf("%d bytes were written", out)
	}
}

// TestProblemsByAnnotation checks that an Event's annotation names its network, whatever the message says.
func TestProblemsByAnnotation(t *testing.T) {
	var all Problems
	all.Add(warning("web", "A", "network lan: from an older daemon", now))
	for _, network := range []string{"lan", "wan"} {
		e := warning("web", "A", "the network is down: "+network, now)
		e.Annotations = map[string]string{podevent.NetworkAnnotation: network}
		all.Add(e)
	}
	var got []string
	for _, p := range all.byPod["web"] {
		got = append(got, p.Message)
	}
	if diff := cmp.Diff([]string{"the network is down: lan", "the network is down: wan"}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// A guest can make up any number of stations, and their Events must not push out other problems.
func TestEventsAboutStationsReplaceEachOther(t *testing.T) {
	var all Problems
	for _, mac := range []string{"02:57:00:00:00:01", "02:57:00:00:00:02"} {
		e := warning("web", podevent.StationRejected, "network lan: "+mac, now)
		e.Annotations = podevent.Annotations([]podevent.Fact{{Attachment: "default/lan", MAC: mac}})
		all.Add(e)
	}
	if got := all.byPod["web"]; len(got) != 1 {
		t.Errorf("got %v, want only the last problem", got)
	}
}

func TestBindingIgnoresWording(t *testing.T) {
	for message, want := range map[string]string{
		"port p of attachment default/lan should be bound": BindingFailed,
		"no chassis has bound default/lan.":                BindingFailed,
		"no chassis has bound default/lan/1.":              "",
	} {
		var reported Problems
		reported.Add(warning("web", podevent.PortNotBound, message, now))
		a := Of(pod("web", "", entry("10.1.192.142/24", "bound")), served, reported)[0]
		if got := a.binding(); got != want {
			t.Errorf("%q: binding() = %q, want %q", message, got, want)
		}
	}
}
