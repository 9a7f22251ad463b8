// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kubevirt

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"
)

// Decentralized returns, as YAML, the objects of a migration between two machines as they are when the target pod
// is made: the sending VirtualMachineInstance, the receiving one, and the latter's VirtualMachineInstanceMigration.
// targetState has no pod or namespace yet (virt-controller/watch/migration/decentralized.go, synchronization-controller).
func Decentralized(source, target *corev1.Pod) (sender, receiver, migration string) {
	uid := target.Labels[labelMigrationJob]
	instance := func(pod *corev1.Pod) string {
		return fmt.Sprintf(`apiVersion: kubevirt.io/v1
kind: VirtualMachineInstance
metadata: {namespace: %q, name: %q, uid: %q}
status:
  migrationState:
    sourceState: {virtualMachineInstanceUID: %q, pod: %q, node: %q}
    targetState: {migrationUID: %q}
`, pod.Namespace, pod.Annotations["kubevirt.io/domain"], pod.Labels["kubevirt.io/created-by"],
			source.Labels["kubevirt.io/created-by"], source.Name, source.Spec.NodeName, uid)
	}
	migration = fmt.Sprintf(`apiVersion: kubevirt.io/v1
kind: VirtualMachineInstanceMigration
metadata: {namespace: %q, name: %q, uid: %q}
spec: {vmiName: %q, receive: {migrationID: move}}
status: {phase: Scheduling}
`, target.Namespace, target.Annotations["kubevirt.io/migrationJobName"], uid, target.Annotations["kubevirt.io/domain"])
	return instance(source), instance(target), migration
}
