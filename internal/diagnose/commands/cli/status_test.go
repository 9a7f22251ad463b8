// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/status"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// writeObjects makes a directory of objects with the NADs default/lan and shop/lan, and with these files.
func writeObjects(t *testing.T, files map[string]string) (dir string) {
	t.Helper()
	dir = t.TempDir()
	for _, namespace := range []string{"default", "shop"} {
		files["nad."+namespace+".yaml"] = fmt.Sprintf(`{apiVersion: k8s.cni.cncf.io/v1, kind: NetworkAttachmentDefinition, metadata: {namespace: %[1]s, name: lan}, spec: {config: '{`+
			`"cniVersion": "1.0.0", "name": "%[1]s", "type": "ovn-k8s-cni-overlay", "netAttachDefName": "%[1]s/lan", "topology": "localnet", "role": "secondary", `+
			`"physicalNetworkName": "physnet", "ipam": {"type": "dhcp"}}'}}`, namespace)
	}
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// TestStatusFilters checks which attachments each flag chooses.
func TestStatusFilters(t *testing.T) {
	pod := func(namespace, name, node, networks, leased string) string {
		entry := ""
		if leased != "" {
			entry = fmt.Sprintf(`{%q: {"ip_addresses": ["10.1.192.9/24"], "mac_address": "7e:c9:bb:84:00:55", "ipam_mode": "dhcp", "dhcp": {"state": "bound"}}}`, leased)
		}
		return fmt.Sprintf("{apiVersion: v1, kind: Pod, metadata: {namespace: %s, name: %s, uid: %[2]s, annotations: {%s: '%s', %s: '%s'}}, spec: {nodeName: %s}}",
			namespace, name, podnet.SelectionAnnotation, networks, podnet.Annotation, entry, node)
	}
	problem := func(namespace, name, uid string) string {
		return fmt.Sprintf(`{"items": [{"type": "Warning", "reason": "AddressInUse", "involvedObject": {"kind": "Pod", "namespace": %q, "name": %q, "uid": %q}}]}`, namespace, name, uid)
	}
	dir := writeObjects(t, map[string]string{
		"web.yaml":                      pod("shop", "web", "node1", "default/lan, shop/lan", "default/lan"),
		"db.yaml":                       pod("shop", "db", "node2", "lan", "shop/lan"),
		"other.yaml":                    pod("default", "other", "node1", "lan", "default/lan"),
		"events/pod.default.other.json": problem("default", "other", "other"),
		"events/pod.shop.db.json":       problem("shop", "db", "a former pod of that name"),
	})
	const other, db, web, second = "other default/lan", "db shop/lan", "web default/lan", "web shop/lan"
	for args, want := range map[string][]string{
		"":                          {other, db, web, second},
		"-n shop":                   {db, web, second},
		"--namespace default":       {other},
		"-n shop -A":                {other, db, web, second},
		"--node node1":              {other, web, second},
		"--network lan":             {other, db, web, second},
		"--network shop/lan":        {db, second},
		"--network an":              nil,
		"--problems":                {other, second},
		"--problems --node node2":   nil,
		"-n shop --network default": {"web default/lan"}, // That is the name in its configuration.
		"-n shop --node node1 --network default/lan": {web},
	} {
		out, err := printed(t, func() error {
			return runStatus(t.Context(), append(strings.Fields(args), "-o", "json", "--objects", dir))
		})
		if err != nil {
			t.Errorf("status %s: %v", args, err)
			continue
		}
		var list struct{ Items []status.Attachment }
		if err := json.Unmarshal([]byte(out), &list); err != nil {
			t.Fatalf("status %s: %v:\n%s", args, err, out)
		}
		var got []string
		for _, a := range list.Items {
			got = append(got, a.Pod+" "+a.Network)
		}
		if strings.Join(got, ", ") != strings.Join(want, ", ") {
			t.Errorf("status %s: got %q, want %q", args, got, want)
		}
	}
}

// TestStatusListsPodsThatWaitForMissingNAD checks that a mistyped network name is a problem of the pod that can't
// start. A running pod has what it needs, and its deleted NAD may have been another program's.
func TestStatusListsPodsThatWaitForMissingNAD(t *testing.T) {
	pod := func(name, state string) string {
		return fmt.Sprintf("{apiVersion: v1, kind: Pod, metadata: {name: %s, uid: %[1]s, annotations: {%s: lna}}, spec: {nodeName: node1}, status: {%s}}",
			name, podnet.SelectionAnnotation, state)
	}
	dir := writeObjects(t, map[string]string{
		"a.yaml": pod("running", "phase: Running, podIP: 10.244.0.2"),
		"b.yaml": pod("stuck", "phase: Pending"),
		"c.yaml": pod("initializing", "phase: Pending, podIP: 10.244.0.3"),
		"d.yaml": pod("rebooted", "phase: Running, conditions: [{type: PodReadyToStartContainers, status: 'False'}]"),
	})
	out, err := printed(t, func() error { return runStatus(t.Context(), []string{"--problems", "-o", "json", "--objects", dir}) })
	if err != nil {
		t.Fatal(err)
	}
	var list struct{ Items []status.Attachment }
	if err := json.Unmarshal([]byte(out), &list); err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
	var got []string
	for _, a := range list.Items {
		for _, p := range a.Problems {
			got = append(got, a.Pod+" "+p.Reason)
		}
	}
	if want := "rebooted NetworkNotFound, stuck NetworkNotFound"; len(list.Items) != 2 || strings.Join(got, ", ") != want {
		t.Errorf("want only %s:\n%s", want, out)
	}
}

// rounds is a cluster in which each call of FollowPods does what the next function says. Nobody may read Events.
type rounds struct {
	cluster
	next []func(changed func(*corev1.Pod)) error
}

func (r *rounds) EachWarning(context.Context, string, string, func(*corev1.Event)) error {
	return errors.New("no Events for you")
}

func (r *rounds) FollowPods(_ context.Context, _, _ string, begin func(), changed func(*corev1.Pod)) error {
	begin()
	now := r.next[0]
	r.next = r.next[1:]
	return now(changed)
}

// TestWatch checks that "status --watch" ends if it can't begin or may not go on, and only then. Pods that have not
// changed meanwhile are not printed again.
func TestWatch(t *testing.T) {
	pod := func(changed func(*corev1.Pod)) {
		changed(&corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "web", Annotations: map[string]string{
			podnet.Annotation: `{"default/lan":{"mac_address":"7e:c9:bb:84:00:55","ipam_mode":"dhcp"}}`,
		}}})
	}
	forbidden := apierrors.NewForbidden(schema.GroupResource{Resource: "pods"}, "", nil)
	ends := func(err error) func(func(*corev1.Pod)) error {
		return func(changed func(*corev1.Pod)) error { pod(changed); return err }
	}
	for _, test := range []struct {
		name   string
		rounds []func(func(*corev1.Pod)) error
		want   error
	}{
		{"the first listing fails", []func(func(*corev1.Pod)) error{ends(io.ErrUnexpectedEOF)}, io.ErrUnexpectedEOF},
		{"the API is away for a while", []func(func(*corev1.Pod)) error{ends(nil), ends(io.ErrUnexpectedEOF), ends(nil), ends(forbidden)}, forbidden},
	} {
		synctest.Test(t, func(t *testing.T) {
			var out strings.Builder
			printer, err := status.NewPrinter(&out, "json", true, time.Now)
			if err != nil {
				t.Fatal(err)
			}
			from := &rounds{next: test.rounds}
			l := lister{ctx: t.Context(), from: from, watching: true}
			err = l.watch("", "", func(status.Attachment) bool { return true }, printer)
			if !errors.Is(err, test.want) || len(from.next) > 0 {
				t.Errorf("%s: error %v, want %v, with %d rounds left", test.name, err, test.want, len(from.next))
			}
			if strings.Count(out.String(), "\n") != 1 {
				t.Errorf("%s: printed\n%s", test.name, out.String())
			}
			if len(l.unread) != 1 || !strings.Contains(l.unread[0], "no Events for you") {
				t.Errorf("%s: not read: %q", test.name, l.unread)
			}
		})
	}
}
