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

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// KubeVirt's decentralized migration sends a guest to another VirtualMachineInstance, which can be in another
// namespace. That namespace's owner can forge the target pod's marks, and create an instance with any status. So
// these only say where to look. The evidence is in the status of the sending instance: before the target pod exists,
// KubeVirt writes the UID of the receiving migration there. The API server chooses UIDs, so no copy has it.

const (
	kindInstance            = "VirtualMachineInstance"
	kindMigration           = "VirtualMachineInstanceMigration"
	annotationMigrationName = "kubevirt.io/migrationJobName"
)

// kubeVirtGetter is an optional method of cniserver.Pods.
type kubeVirtGetter interface {
	GetKubeVirtObject(ctx context.Context, kind, namespace, name string) (*unstructured.Unstructured, error)
}

// kubeVirtObject has the fields of an object. It is nil for one that is missing.
type kubeVirtObject map[string]any

func (o kubeVirtObject) text(path ...string) string {
	value, _, _ := unstructured.NestedString(o, path...)
	return value
}

func (o kubeVirtObject) migrationState(side, field string) string {
	return o.text("status", "migrationState", side, field)
}

// getKubeVirt returns nil if the object or its CRD is missing, or the daemon has no access to it.
func (r *Reader) getKubeVirt(ctx context.Context, kind, namespace, name string) (kubeVirtObject, error) {
	api, ok := r.api.(kubeVirtGetter)
	if !ok || name == "" {
		return nil, nil
	}
	object, err := api.GetKubeVirtObject(ctx, kind, namespace, name)
	if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read %s %s/%s: %w", kind, namespace, name, err)
	}
	return object.Object, nil
}

// findSender returns the pod of another machine whose guest is sent to target; nil if this cluster has none.
func (r *Reader) findSender(ctx context.Context, target *corev1.Pod) (*corev1.Pod, error) {
	receiver, err := r.getKubeVirt(ctx, kindInstance, target.Namespace, podnet.VMName(target))
	if err != nil {
		return nil, err
	}
	namespace := receiver.migrationState("sourceState", "domainNamespace")
	name := receiver.migrationState("sourceState", "pod")
	if namespace == "" || name == "" {
		return nil, nil
	}
	source, err := r.api.GetPod(ctx, namespace, name)
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the migration's source, pod %s/%s: %w", namespace, name, err)
	}
	sender, err := r.getKubeVirt(ctx, kindInstance, namespace, podnet.VMName(source))
	if err != nil {
		return nil, err
	}
	migrationName := target.Annotations[annotationMigrationName]
	migration, err := r.getKubeVirt(ctx, kindMigration, target.Namespace, migrationName)
	if err != nil {
		return nil, err
	}
	if !confirms(sender, migration, source.Name, podnet.VMName(target)) {
		return nil, cnierr.WithCode(types.ErrTryAgainLater, fmt.Errorf(
			"pod %s/%s: annotation %s: %q: the virtual machine of pod %s/%s doesn't confirm this migration in status.migrationState",
			target.Namespace, target.Name, annotationMigrationName, migrationName, namespace, name))
	}
	return source, nil
}

// confirms reports whether an instance is sending the guest in sourcePod to the migration of the machine receiver.
func confirms(sender, migration kubeVirtObject, sourcePod, receiver string) bool {
	completed, _, _ := unstructured.NestedBool(sender, "status", "migrationState", "completed")
	phase := migration.text("status", "phase")
	if completed || phase == "Failed" || phase == "Succeeded" {
		return false
	}
	uid := migration.text("metadata", "uid")
	return uid != "" &&
		uid == sender.migrationState("targetState", "migrationUID") &&
		sourcePod == sender.migrationState("sourceState", "pod") &&
		receiver == migration.text("spec", "vmiName")
}

// mayHaveSentGuest reports whether an attachment's guest may run in another namespace by now.
func (r *Reader) mayHaveSentGuest(ctx context.Context, a state.Attachment) bool {
	instance, _ := r.getKubeVirt(ctx, kindInstance, a.Namespace, a.VM) // an unreadable one rules nothing out
	return instance == nil || instance.migrationState("targetState", "migrationUID") != ""
}
