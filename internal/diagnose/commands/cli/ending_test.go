// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Parts of the launcher pod of the VM shop/db.
const (
	boundEntry = `{"shop/lan": {"ip_addresses": ["10.1.192.9/24"], "mac_address": "7e:c9:bb:84:00:55", "ipam_mode": "dhcp", "dhcp": {"state": "bound", "expires": "2100-01-01T00:00:00Z"}}}`
	deleted    = ", deletionTimestamp: '2026-01-01T00:00:00Z'"
	running    = "{phase: Running, containerStatuses: [{name: compute, state: {running: {}}}]}"
	// The kubelet reports the phase Succeeded only after the DEL.
	exited = "{phase: Running, containerStatuses: [{name: compute, state: {terminated: {exitCode: 0}}}]}"
)

func launcherYAML(entry, metadata, restartPolicy, status string) string {
	return fmt.Sprintf("{apiVersion: v1, kind: Pod, metadata: {namespace: shop, name: launcher, uid: launcher, annotations: {%s: lan, %s: '%s'}, "+
		"labels: {kubevirt.io: virt-launcher, vm.kubevirt.io/name: db}%s}, spec: {nodeName: node1, restartPolicy: %s}, status: %s}",
		podnet.SelectionAnnotation, podnet.Annotation, entry, metadata, restartPolicy, status)
}

// TestStatusOfEndingPod checks that an attachment is listed until its DEL, and is pending only if an ADD is to come.
func TestStatusOfEndingPod(t *testing.T) {
	for name, test := range map[string]struct{ pod, lease string }{
		"guest shuts down":          {launcherYAML(boundEntry, deleted, "Never", running), "bound"},
		"deleted pod after its DEL": {launcherYAML("", deleted, "Never", running), ""},
		"source before its DEL":     {launcherYAML(boundEntry, "", "Never", exited), "bound"},
		"source after its DEL":      {launcherYAML("", "", "Never", exited), ""},
		"job has succeeded":         {launcherYAML("", "", "OnFailure", exited), ""},
		"job is retried":            {launcherYAML("", "", "OnFailure", strings.Replace(exited, "exitCode: 0", "exitCode: 1", 1)), "pending"},
		"sandbox is replaced":       {launcherYAML("", "", "Always", exited), "pending"},
		"NIC is hot-plugged":        {launcherYAML("", "", "Never", running), "pending"},
		"pod starts":                {launcherYAML("", "", "Never", "{phase: Pending}"), "pending"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := writeObjects(t, map[string]string{"pod.yaml": test.pod})
			out, err := printed(t, func() error { return runStatus(t.Context(), []string{"vm/db", "-n", "shop", "--objects", dir}) })
			if err != nil {
				t.Fatal(err)
			}
			if listed := strings.Contains(out, " launcher "); listed != (test.lease != "") || listed && !strings.Contains(out, " "+test.lease+" ") {
				t.Errorf("want the lease %q, got:\n%s", test.lease, out)
			}
		})
	}
}

// TestTraceOfTerminatingVM checks that trace finds a guest that is shutting down, and doesn't call its address released.
func TestTraceOfTerminatingVM(t *testing.T) {
	dir := writeObjects(t, map[string]string{"pod.yaml": launcherYAML(boundEntry, deleted, "Never", running)})
	none := dir + "/none" // no daemon runs
	out, err := printed(t, func() error {
		return runTrace(t.Context(), []string{"vm", "shop/db", "--objects", dir, "--node-socket", none, "--controller-socket", none})
	})
	if !strings.Contains(out, "it is terminating") || strings.Contains(out, "is released") {
		t.Errorf("%v:\n%s", err, out)
	}
}

// TestWatchWaitsForVM begins to watch a VM that restarts, when its old pod is gone and its new one is yet to come.
func TestWatchWaitsForVM(t *testing.T) {
	dir := writeObjects(t, map[string]string{})
	for name, run := range map[string]func(context.Context, []string) error{"status": runStatus, "trace": runTrace} {
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		_, err := printed(t, func() error { return run(ctx, []string{"vm/db", "-n", "shop", "--objects", dir, "--watch"}) })
		if ctx.Err() == nil {
			t.Errorf("%s --watch has ended by itself: %v", name, err)
		}
		cancel()
	}
}
