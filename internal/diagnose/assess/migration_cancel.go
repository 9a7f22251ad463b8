// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"regexp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/podend"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/propose"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// isAwaitedTarget reports whether a pod is the target of a migration, and has not started.
func isAwaitedTarget(pod *corev1.Pod) bool {
	if pod.Status.Phase == corev1.PodRunning || podend.Begun(pod) || podnet.VMName(pod) == "" {
		return false
	}
	networks, _ := podnet.AnnotationKeyOf(pod).Networks(pod) // An unreadable annotation has a finding of its own.
	return podnet.LauncherOf(pod, networks).Awaited()
}

// cancelRemedies returns the way out of a migration whose target can't start, or nothing for any other pod.
//
// KubeVirt counts a migration against its limits from when the target pod exists. It gives up after 15 minutes, or after 5
// if the pod is unschedulable. Cancelling deletes a pending target at once, and leaves the guest alone
// (handlePreHandoffMigrationCancel in virt-controller).
func (a *attachment) cancelRemedies() []finding.Remedy {
	vm := podnet.VMName(a.Subject) // The pod's owner has written the name, and it goes into a command.
	if !isAwaitedTarget(a.Subject) || len(validation.IsDNS1123Subdomain(vm)) > 0 {
		return nil
	}
	cancel := fmt.Sprintf(`run "virtctl migrate-cancel -n %s %s", so that other migrations don't wait for this one; the VM keeps running`, a.Namespace, vm)
	switch {
	case !repeatedMigration.MatchString(a.Subject.Annotations["kubevirt.io/migrationJobName"]):
		return []finding.Remedy{propose.Step(cancel)}
	case a.Subject.Spec.NodeName == "": // The next target would find no node either.
		return nil
	}
	const cordon = `if another node can take the VM, run "kubectl cordon %s", because KubeVirt repeats this migration; then %s`
	return []finding.Remedy{propose.Step(fmt.Sprintf(cordon, plaintext.Argument(a.Subject.Spec.NodeName, "NODE"), cancel))}
}

// repeatedMigration matches the names of the migrations for a drain or an update. KubeVirt replaces one that is cancelled.
var repeatedMigration = regexp.MustCompile(`^kubevirt-(evacuation|workload-update)-`)

// withCancelRemedy adds cancelRemedies to the first failure of a trace, if the pod was refused for any reason.
func (a *attachment) withCancelRemedy(results Results) Results {
	first := slices.IndexFunc(results, Result.hasFailed)
	if first < 0 {
		return results
	}
	hasFailedAdd := a.add != nil && a.add.Error != "" || a.isStarting() && len(a.record.Events) > 0
	if !hasFailedAdd && results[first].Reason != podevent.NoNodeForNetwork {
		return results
	}
	for _, cancel := range a.cancelRemedies() {
		// A finding that comes from the kubelet's Event has the remedy already.
		if !slices.ContainsFunc(results[first].Remedies, func(r finding.Remedy) bool { return r.Text == cancel.Text }) {
			results[first] = results[first].withRemedies(cancel)
		}
	}
	return results
}
