// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/containernetworking/cni/pkg/types"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitesurvey"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/podend"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/podnic"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// FindGuest returns what is known of the virtual machine in a pod, and of its NIC behind the interface ifname.
// It returns the zero Guest for a plain pod.
func (r *Reader) FindGuest(ctx context.Context, pod *corev1.Pod, ifname string, request podnet.Request, conf *podnet.NetConf) (state.Guest, error) {
	g := state.Guest{Workload: state.Workload{VM: podnet.VMName(pod)}}
	if g.VM == "" {
		return g, nil
	}
	pods, err := r.readsFor(ifname).ListPods(ctx, pod.Namespace, podnet.VMLabels(pod))
	if err != nil {
		return g, fmt.Errorf("list the other pods of virtual machine %s/%s: %w", pod.Namespace, g.VM, err)
	}
	g.Absent = r.GuestAbsent(pod)
	source, elsewhere := r.annotation.Elsewhere(pod, pods)
	g.Target = elsewhere && podnet.LauncherOf(pod, podnet.Networks{}).Target
	if elsewhere && source == nil {
		source, err = r.findMigrationSourcePod(ctx, pod)
		if err != nil {
			return g, err
		}
		g.Migrating = source == nil // from another cluster
	}
	own := podnic.Of(pod, r.annotation)
	var sourceNICs podnic.Pod
	if source == nil {
		g.MAC = r.previousMAC(pod, pods, ifname, request)
	} else {
		sourceNICs = podnic.Of(source, r.annotation)
		g.SourceVM = source.Namespace + "/" + podnet.VMName(source)
		if nic, ok := own.Counterpart(sourceNICs, ifname, request); ok {
			g = inheritNIC(g, source.Name, nic, conf)
			report := sitereport.ReportIn(r.annotation.Value(source), g.SourceNADKey)
			g.SourceReachesSite = report.Verdict == sitereport.Reachable && !report.IgnoresProbes
			return g, nil
		}
		g.MAC = sourceNICs.ReportedMAC(ifname) // the previous NAD may be another plugin's
		if sourceNICs.Reports(ifname, request.MAC) {
			g = withoutLeaseToInherit(g, conf)
		}
	}
	if g.MAC == nil || own.UsesMAC(g.MAC, request.NADKey) {
		g.MAC = r.deriveUnusedMAC(pod, request.NADKey, own, sourceNICs)
	}
	return g, nil
}

// inheritNIC returns g with what a migration's target inherits from a NIC of the source pod. conf is the target's
// network. If that is on another link than the NIC was, the target inherits only the MAC address.
func inheritNIC(g state.Guest, sourcePod string, nic podnic.NIC, conf *podnet.NetConf) state.Guest {
	g.MAC = nic.Entry.MAC
	switch {
	case podnet.NADName(nic.Key) == conf.NADName, nic.Entry.NIC.SameLink(conf.Link()):
		g.Migrating = true
		g.Entry = nic.Entry
		g.SourcePod = sourcePod
		g.SourceNADKey = nic.Key
	case nic.Entry.NIC.Network == "":
		// An older version's annotation entry doesn't name its link. The controller knows both NADs, and copies the
		// lease if it is valid here.
		g.Migrating = true
	default:
		return withoutLeaseToInherit(g, conf)
	}
	return g
}

// withoutLeaseToInherit returns g for a NIC that the running guest uses on a link or with a plugin of which the target
// can inherit nothing. The two may well be one broadcast domain, whose switches must not learn the MAC address here yet.
// Only a layer2 network is certain to be apart, so the ADD treats the NIC as new there.
func withoutLeaseToInherit(g state.Guest, conf *podnet.NetConf) state.Guest {
	if g.Target && !state.SegmentOf(conf.Link()).IsRouted() {
		g.Migrating = true
		g.NewToNetwork = true
	}
	return g
}

// previousMAC returns the MAC address that a NIC has on the same NAD in the VM's newest other pod, or nil.
func (r *Reader) previousMAC(pod *corev1.Pod, pods []*corev1.Pod, ifname string, request podnet.Request) net.HardwareAddr {
	own := podnic.Of(pod, r.annotation)
	others := slices.DeleteFunc(slices.Clone(pods), func(p *corev1.Pod) bool { return !podnet.SameVM(p, pod) })
	slices.SortFunc(others, func(a, b *corev1.Pod) int { return b.CreationTimestamp.Compare(a.CreationTimestamp.Time) })
	for _, other := range others {
		nic, ok := own.Counterpart(podnic.Of(other, r.annotation), ifname, request)
		if ok && podnet.NADName(nic.Key) == podnet.NADName(request.NADKey) {
			return nic.Entry.MAC
		}
	}
	return nil
}

// SourceEntry is a NIC's entry in the pod from which its guest migrates.
type SourceEntry struct {
	podnet.Entry
	// Problems are those that the source's node has recorded.
	Problems []entryproblem.Problem
}

// SourceEntry returns a NIC's present SourceEntry. ok is false if there is none.
func (r *Reader) SourceEntry(ctx context.Context, a state.Attachment) (e SourceEntry, ok bool, err error) {
	if a.Watched == nil || a.Watched.SourcePod == "" {
		return e, false, nil
	}
	namespace, vm, _ := strings.Cut(a.SourceVM, "/")
	pod, err := r.GetPod(ctx, namespace, a.Watched.SourcePod)
	if err != nil {
		return e, false, ignoreNotFound(err)
	}
	e.Entry, _, err = r.annotation.Entry(pod, a.Watched.SourceNADKey)
	e.Problems = entryproblem.Node.Read(r.annotation.Value(pod))[a.Watched.SourceNADKey].Problems
	return e, err == nil && podnet.VMName(pod) == vm && e.MAC.String() == a.MAC && e.DHCP.State != "", err
}

// MayBeMigrating reports whether the VM of an attachment may have a further pod to which its guest migrates. In doubt it returns true.
func (r *Reader) MayBeMigrating(ctx context.Context, a state.Attachment) bool {
	own, err := r.PodOf(ctx, a)
	if err != nil || own == nil {
		return true
	}
	pods, err := r.api.ListPods(ctx, own.Namespace, podnet.VMLabels(own))
	isTarget := func(p *corev1.Pod) bool {
		return podnet.SameVM(p, own) && !podend.Completed(p) && !p.CreationTimestamp.Before(&own.CreationTimestamp)
	}
	if err != nil || slices.ContainsFunc(pods, isTarget) {
		return true
	}
	// Only KubeVirt knows of a target in another namespace or cluster. Without KubeVirt there is no instance.
	instance, err := r.getKubeVirtObject(ctx, kindInstance, a.Namespace, a.VM)
	if err != nil {
		return true
	}
	return instance.migrationStateField("sourceState", "pod") == a.Pod && instance.stringField("status", "migrationState", "endTimestamp") == ""
}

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

// AwaitsGuest reports whether KubeVirt says that the guest doesn't run in an attachment's pod yet, for example
// because it waits for a volume. It is false if the VirtualMachineInstance can't be read.
func (r *Reader) AwaitsGuest(ctx context.Context, a state.Attachment) (bool, error) {
	instance, err := r.getKubeVirtObject(ctx, kindInstance, a.Namespace, a.VM)
	if instance == nil {
		return false, err
	}
	return instance.stringField("status", "phase") != "Running" || a.AwaitsMigration(), nil
}

// GuestAbsent reports whether a virtual machine's pod shows that no guest runs in it yet. Its containers have not
// started, for example while a disk's image is pulled, or the guest has yet to migrate there.
func (r *Reader) GuestAbsent(pod *corev1.Pod) bool {
	networks, _ := r.annotation.Networks(pod) // unreadable networks count as none
	launcher := podnet.LauncherOf(pod, networks)
	if launcher.Target {
		return !launcher.Arrived
	}
	return pod.Status.Phase == corev1.PodPending
}

// SkipsMigrationCheck reports whether the target pod of a migration, or its VirtualMachineInstance, has sitesurvey.SkipAnnotation.
// KubeVirt copies the instance's annotations only to new pods. The error says why a value could not be used.
func (r *Reader) SkipsMigrationCheck(ctx context.Context, target state.Attachment) (bool, error) {
	pod, err := r.GetPod(ctx, target.Namespace, target.Pod)
	if err != nil {
		return false, fmt.Errorf("read the target pod's annotations: %w", err)
	}
	instance, err := r.getKubeVirtObject(ctx, kindInstance, target.Namespace, target.VM)
	for _, value := range []string{pod.Annotations[sitesurvey.SkipAnnotation], instance.stringField("metadata", "annotations", sitesurvey.SkipAnnotation)} {
		switch value {
		case "true":
			return true, nil
		case "", "false":
		default:
			err = cmp.Or(err, fmt.Errorf(`annotation %s: must be "true" or "false", is %.40q`, sitesurvey.SkipAnnotation, value))
		}
	}
	return false, err
}
