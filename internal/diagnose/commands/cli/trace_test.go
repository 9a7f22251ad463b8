// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestTraceVM checks which of a virtual machine's two pods is traced, before, during and after a migration.
func TestTraceVM(t *testing.T) {
	for name, test := range map[string]struct {
		source, target string // phases
		node           string // where KubeVirt says that the target's guest runs
		want           string
	}{
		"target starts":   {"Running", "Pending", "node1", "source"},
		"guest migrates":  {"Running", "Running", "node1", "source"},
		"guest has moved": {"Running", "Running", "node2", "target"},
		"source is over":  {"Succeeded", "Running", "node2", "target"},
		"both are over":   {"Succeeded", "Failed", "node2", ""},
	} {
		t.Run(name, func(t *testing.T) {
			pod := func(name, phase, created, node, labels string) string {
				return fmt.Sprintf("{apiVersion: v1, kind: Pod, metadata: {namespace: shop, name: %s, uid: %[1]s, creationTimestamp: '2026-01-01T00:00:0%sZ', "+
					"annotations: {%s: lan}, labels: {kubevirt.io: virt-launcher, vm.kubevirt.io/name: db%s}}, spec: {nodeName: %s}, status: {phase: %s}}",
					name, created, podnet.SelectionAnnotation, labels, node, phase)
			}
			dir := writeObjects(t, map[string]string{
				"source.yaml": pod("source", test.source, "1", "node1", ""),
				"target.yaml": pod("target", test.target, "2", "node2", ", kubevirt.io/migrationJobUID: job, kubevirt.io/nodeName: "+test.node),
				"other.yaml":  strings.Replace(pod("other", "Running", "3", "node1", ""), "name: db", "name: web", 1),
			})
			none := dir + "/none" // no daemon runs
			out, err := printed(t, func() error {
				return runTrace(t.Context(), []string{"vm", "shop/db", "--objects", dir, "--node-socket", none, "--controller-socket", none})
			})
			if test.want == "" {
				if err == nil || !strings.Contains(err.Error(), "no live pod") {
					t.Errorf("error %v", err)
				}
			} else if want := "pod shop/" + test.want + ", network shop/lan\n"; !strings.HasPrefix(out, want) {
				t.Errorf("want %q, got %v:\n%s", want, err, out)
			}
		})
	}
}

// TestTraceReadsChangedPodAgain edits a pod while the controller answers that its port has no address.
func TestTraceReadsChangedPodAgain(t *testing.T) {
	const address = `"ip_addresses":["192.0.2.10/24"],`
	for name, test := range map[string]struct {
		old, new    string
		questions   int32
		isOutOfDate bool
	}{
		"the port is behind":    {"", "", 1, true},
		"another field changes": {address, address + `"gateway_ips":["192.0.2.1"],`, 1, true},
		"the lease ends":        {address, "", 2, false},
		"the pod is deleted":    {"name: web", "name: other", 1, false},
	} {
		t.Run(name, func(t *testing.T) {
			objects := workingCluster()
			before := objectHandler(t, objects...)
			for i := range objects {
				objects[i] = strings.Replace(objects[i], test.old, test.new, 1)
			}
			after := objectHandler(t, objects...)
			var questions atomic.Int32
			flags := serveHandler(t, func(w http.ResponseWriter, r *http.Request) {
				if questions.Load() == 0 {
					before(w, r)
					return
				}
				after(w, r)
			})
			node := serveAnswers(t, func(context.Context, evidence.Question) evidence.Node { return evidence.Node{Name: "node1"} })
			controller := serveAnswers(t, func(context.Context, evidence.Question) evidence.Controller {
				questions.Add(1)
				return evidence.Controller{Port: &evidence.Port{Bound: true}}
			})
			args := append(strings.Fields("web -o json"+flags), "--node-socket", node, "--controller-socket", controller)
			out, err := printed(t, func() error { return runTrace(t.Context(), args) })
			if strings.Contains(out, "but the port still has") != test.isOutOfDate || questions.Load() != test.questions {
				t.Errorf("got %v after %d questions:\n%s", err, questions.Load(), out)
			}
		})
	}
}
