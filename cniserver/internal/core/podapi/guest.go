// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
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
	pods, err := r.api.ListPods(ctx, pod.Namespace, podnet.VMLabels(pod))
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
