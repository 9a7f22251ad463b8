// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"context"
	"fmt"

	"github.com/containernetworking/cni/pkg/types"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// KubeVirt's decentralized migration sends a guest to another VirtualMachineInstance, which can be in another
// namespace. That namespace's owner can forge the target pod's labels and annotations, and create an instance with any
// status. So these only say where to look. The evidence is in the status of the sending instance: before the target pod
// exists, KubeVirt writes the UID of the receiving migration there. The API server chooses UIDs, so no copy has it.

const (
	kindInstance            = "VirtualMachineInstance"
	kindMigration           = "VirtualMachineInstanceMigration"
	labelCreatedBy          = "kubevirt.io/created-by"
	annotationMigrationName = "kubevirt.io/migrationJobName"
)

// kubeVirtObject holds the fields of a KubeVirt object. It is nil for one that is missing.
type kubeVirtObject map[string]any

func (o kubeVirtObject) stringField(path ...string) string {
	value, _, _ := unstructured.NestedString(o, path...)
	return value
}

func (o kubeVirtObject) migrationStateField(side, field string) string {
	return o.stringField("status", "migrationState", side, field)
}

// getKubeVirtObject returns nil if the object or its CRD is missing, or the daemon has no access to it.
func (r *Reader) getKubeVirtObject(ctx context.Context, kind, namespace, name string) (kubeVirtObject, error) {
	if name == "" {
		return nil, nil
	}
	object, err := r.api.GetKubeVirtObject(ctx, kind, namespace, name)
	if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read %s %s/%s: %w", kind, namespace, name, err)
	}
	return object.Object, nil
}

// findMigrationSourcePod returns the pod of another VM whose guest is migrating to the pod target, or nil if this cluster has none.
func (r *Reader) findMigrationSourcePod(ctx context.Context, target *corev1.Pod) (*corev1.Pod, error) {
	receiver, err := r.getKubeVirtObject(ctx, kindInstance, target.Namespace, podnet.VMName(target))
	if err != nil {
		return nil, err
	}
	source, sender, err := r.findUnverifiedMigrationSource(ctx, receiver)
	if source == nil || err != nil {
		return nil, err
	}
	migrationName := target.Annotations[annotationMigrationName]
	migration, err := r.getKubeVirtObject(ctx, kindMigration, target.Namespace, migrationName)
	if err != nil {
		return nil, err
	}
	if !confirmsMigration(sender, migration, source.Name, podnet.VMName(target)) {
		// Error: the virtual machine of pod … doesn't confirm this migration in status.migrationState
		// Remedy: Check that `status.migrationState` of the source VirtualMachineInstance describes this [migration to another
		// namespace](../guides/live-migration.md#migrate-to-another-namespace).
		return nil, cnierr.WithCode(types.ErrTryAgainLater, fmt.Errorf(
			"pod %s/%s: annotation %s: %q: the virtual machine of pod %s/%s doesn't confirm this migration in status.migrationState",
			target.Namespace, target.Name, annotationMigrationName, migrationName, source.Namespace, source.Name))
	}
	return source, nil
}

// findUnverifiedMigrationSource returns the pod and the instance that a receiving instance names as its source, or nil if this cluster
// doesn't have them. It relies on the instance's UID, since KubeVirt names the namespace only from 1.9 on.
func (r *Reader) findUnverifiedMigrationSource(ctx context.Context, receiver kubeVirtObject) (*corev1.Pod, kubeVirtObject, error) {
	uid := receiver.migrationStateField("sourceState", "virtualMachineInstanceUID")
	if uid == "" || len(validation.IsValidLabelValue(uid)) > 0 {
		return nil, nil, nil
	}
	pods, err := r.api.ListPods(ctx, corev1.NamespaceAll, map[string]string{labelCreatedBy: uid})
	if err != nil {
		return nil, nil, fmt.Errorf("list the pods of the migration's source: %w", err)
	}
	for _, pod := range pods {
		if pod.Name != receiver.migrationStateField("sourceState", "pod") {
			continue
		}
		sender, err := r.getKubeVirtObject(ctx, kindInstance, pod.Namespace, podnet.VMName(pod))
		if err != nil {
			return nil, nil, err
		}
		if sender.stringField("metadata", "uid") == uid { // anybody can copy the label
			return pod, sender, nil
		}
	}
	return nil, nil, nil
}

// confirmsMigration reports whether the status of the sending instance confirms that it migrates the guest in sourcePod to the
// VM named receiver, by the given migration.
func confirmsMigration(sender, migration kubeVirtObject, sourcePod, receiver string) bool {
	completed, _, _ := unstructured.NestedBool(sender, "status", "migrationState", "completed")
	phase := migration.stringField("status", "phase")
	if completed || phase == "Failed" || phase == "Succeeded" {
		return false
	}
	uid := migration.stringField("metadata", "uid")
	return uid != "" &&
		uid == sender.migrationStateField("targetState", "migrationUID") &&
		sourcePod == sender.migrationStateField("sourceState", "pod") &&
		receiver == migration.stringField("spec", "vmiName")
}

// mayHaveMigratedToOtherNamespace reports whether an attachment's guest may run in another namespace by now.
func (r *Reader) mayHaveMigratedToOtherNamespace(ctx context.Context, a state.Attachment) bool {
	instance, _ := r.getKubeVirtObject(ctx, kindInstance, a.Namespace, a.VM) // if it can't be read, the guest may have migrated
	return instance == nil || instance.migrationStateField("targetState", "migrationUID") != ""
}
