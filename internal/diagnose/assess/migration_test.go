// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
)

// TestWaitingForMigrationIsNoFailure diagnoses the attachments of a virtual machine that only a migration completes.
func TestWaitingForMigrationIsNoFailure(t *testing.T) {
	const waits = "waits for the migration"
	for name, test := range map[string]struct {
		change func(*evidence.Evidence)
		want   string
		fails  bool
	}{
		"hotplugged NIC": {want: waits, change: func(e *evidence.Evidence) {
			failing(e, "", "")
			e.Node.Add = nil
		}},
		"unplugged and plugged again": {want: waits, change: func(e *evidence.Evidence) { failing(e, evidence.StepLast, "") }},
		"target's port": {want: "when the guest has migrated", change: func(e *evidence.Evidence) {
			e.Controller.Port.Disabled = true
			e.Controller.Port.Addresses = nil
		}},
		"port on standby": {want: "is on standby", change: func(e *evidence.Evidence) {
			e.Controller.Port.Disabled = true
			e.Controller.Port.Standby = true
		}},
		"failed hotplug": {want: "no memory", fails: true, change: func(e *evidence.Evidence) { failing(e, "plug", "no memory") }},
		"pod that doesn't start": {want: "has not called", fails: true, change: func(e *evidence.Evidence) {
			failing(e, "", "")
			e.Node.Add = nil
			e.Subject.Status.Phase = corev1.PodPending
		}},
	} {
		t.Run(name, func(t *testing.T) {
			e := healthy()
			e.Interface = "pod1"
			e.Subject.Labels = map[string]string{"kubevirt.io": "virt-launcher"}
			e.Subject.Status.Phase = corev1.PodRunning
			test.change(e)
			findings := diagnose(now, *e)
			if text := textOf(findings); (Stop(findings) != nil) != test.fails || !strings.Contains(text, test.want) {
				t.Errorf("want %q and a failure: %v, got:\n%s", test.want, test.fails, text)
			}
		})
	}
}
