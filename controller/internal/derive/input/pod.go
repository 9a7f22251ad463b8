// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package input

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sort"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitesurvey"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/uplink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/packed"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nodesubnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/podnic"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/vmlabels"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/namedport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Pod holds the parts of a Pod that affect the rows. It is immutable.
type Pod struct {
	Namespace  string
	UID, Node  string
	Labels     map[string]string
	NamedPorts namedport.List
	Created    time.Time
	Annotation string
	// Delegated lists the fields of the pod's network selection that only another CNI plugin can implement.
	Delegated []selection.Delegated
	// VM is the name of the virtual machine that runs in the pod; "" for none.
	VM string
	// VMLabels is the value of vmlabels.WantedAnnotation.
	VMLabels string
	// SourceVM is the "namespace/name" of a different VM whose guest migrates to this pod, or "" if there is none.
	SourceVM string
	// Launcher is what podnet.GuestPod needs to know about a virtual machine's pod.
	Launcher podnet.Launcher
	// NICs names the interfaces of a virtual machine's pod that ovnkube-node may have attached. It is nil for other pods.
	NICs *podnic.Pod
	// Active means that the pod is scheduled and has not completed. Terminating means that it is being deleted.
	Active, Terminating bool
	// Err is why the annotation, or one key in it, can't be read.
	Err error
	// Entries is sorted by NAD key. It is nil when the annotation can't be read at all.
	Entries []Entry
	// Packed is the form in which the pod is stored; nil if it is stored as it is. See PodStore.
	Packed *packed.Pod
}

// podWithoutAttachments returns the parts of a pod that need no parsing.
func podWithoutAttachments(p *corev1.Pod) *Pod {
	return &Pod{
		Namespace:   p.Namespace,
		UID:         string(podnet.UID(p)),
		Labels:      p.Labels,
		Node:        p.Spec.NodeName,
		Created:     p.CreationTimestamp.Time,
		VM:          podnet.VMName(p),
		Active:      p.Spec.NodeName != "" && p.Status.Phase != corev1.PodSucceeded && p.Status.Phase != corev1.PodFailed,
		Terminating: p.DeletionTimestamp != nil,
	}
}

// ParsePod reads a pod. Mistakes in its annotation are in the field Err of the result or of an entry.
func ParsePod(p *corev1.Pod, annotation podnet.AnnotationKey) *Pod {
	out := podWithoutAttachments(p)
	out.NamedPorts = namedport.Of(p)
	out.Annotation = annotation.Value(p)
	out.Entries = []Entry{}
	out.Delegated = selection.Parse(p.Annotations, p.Namespace).DelegatedFields()
	networks, err := annotation.Parse(out.Annotation)
	if out.VM != "" {
		out.Launcher = podnet.LauncherOf(p, networks)
		out.VMLabels = p.Annotations[vmlabels.WantedAnnotation]
	}
	if err != nil {
		out.Err, out.Entries = err, nil
		return out
	}
	records := nbrows.ParseRecords(out.Annotation)
	leases := nbrows.LeasesField.Read(out.Annotation)
	reports := entryproblem.Controller.Read(out.Annotation)
	uplinks := uplink.Field.Read(out.Annotation)
	nodeSubnets := nodesubnet.Field.Read(out.Annotation)
	audits := audit.Read(out.Annotation)
	surveyRequests := sitesurvey.RequestField.Read(out.Annotation)
	surveyRelays := sitesurvey.RelayField.Read(out.Annotation)
	unplugged := withNodeProblem(out.Annotation, podevent.NICUnplugged)
	cutOff := withNodeProblem(out.Annotation, podevent.SiteUnreachable)
	labels, wantedLabels := vmlabels.Field.Read(out.Annotation), vmlabels.ParseRecord(out.VMLabels)
	for _, nadKey := range networks.Keys() {
		switch {
		case nadKey == "default": // the cluster's own network
		case !rowgroup.ValidNADKey(nadKey):
			out.Err = fmt.Errorf("annotation %s: key %q is not namespace/name or namespace/name/number", annotation, nadKey)
		default:
			e := parseEntry(annotation, networks, nadKey)
			e.setPort(rowgroup.Port(nadKey, p.Namespace, p.Name), out.VM != "")
			if unplugged[nadKey] {
				e.markUnplugged()
			}
			e.IsSiteUnreachable = cutOff[nadKey]
			e.HasWrongVMLabels = !derivation.DeepEqual(labels[nadKey], wantedLabels)
			e.Record = records[nadKey]
			e.Leases = leases[nadKey]
			e.Report = reports[nadKey]
			e.Uplink = uplinks[nadKey]
			e.NodeSubnet = nodeSubnets[nadKey]
			e.Audit = audits[nadKey]
			e.SurveyRequest = surveyRequests[nadKey]
			e.SurveyRelay = surveyRelays[nadKey]
			out.Entries = append(out.Entries, e)
			out.SourceVM = cmp.Or(out.SourceVM, e.NIC().Origin)
		}
	}
	if out.VM != "" && slices.ContainsFunc(out.Entries, Entry.MayBeFromOVNKubeNode) {
		out.NICs = new(podnic.Of(p, annotation))
	}
	return out
}

// IsAttaching reports whether the CNI ADD of an attachment has yet to get an address. A migration's target pod doesn't
// count, because its guest is already running.
func (p *Pod) IsAttaching(e Entry) bool {
	if len(e.Addrs) > 0 {
		return false
	}
	if p.VM == "" && !e.IPv6Only {
		return e.State != podnet.StateLost
	}
	return e.State == "" && !p.Launcher.Awaited()
}

// WasAttached reports whether a pod's annotation proves that an attachment's port has existed. An ADD can't write an
// address or a guest's DHCP state without a port.
func (p *Pod) WasAttached(e Entry) bool {
	return len(e.Addrs) > 0 || e.HadLease() || p.VM != "" && e.State != ""
}

// AnnotationProblems returns the problems of a pod's annotation as a whole. The pod may be nil.
func (p *Pod) AnnotationProblems(o object.Ref) []problem.Problem {
	if p == nil || p.Err == nil {
		return nil
	}
	return []problem.Problem{problem.New(o, podevent.InvalidAnnotation, p.Err.Error())}
}

// same reports whether two versions of a pod lead to the same rows.
func (p *Pod) same(other *Pod) bool {
	return p.UID == other.UID && p.Node == other.Node && p.Created.Equal(other.Created) &&
		p.Annotation == other.Annotation && p.Active == other.Active && p.Terminating == other.Terminating && p.VM == other.VM &&
		p.Launcher.Arrived == other.Launcher.Arrived && derivation.DeepEqual(p.NICs, other.NICs) &&
		slices.Equal(p.Delegated, other.Delegated) && p.NamedPorts == other.NamedPorts &&
		maps.Equal(p.Labels, other.Labels) && p.VMLabels == other.VMLabels
}

// Entry returns what the annotation says about an attachment; ok is false if it says nothing. Even then, e says
// whether the pod is a VM's, so that its port stays guarded.
func (p *Pod) Entry(k rowgroup.Key) (e Entry, ok bool) {
	if i, found := p.find(k.NADKey()); found && p.Entries[i].Key == k {
		return p.Entries[i], true
	}
	return Entry{IsVM: p.VM != ""}, false
}

// find returns the index of a NAD key's entry.
func (p *Pod) find(nadKey string) (i int, found bool) {
	return sort.Find(len(p.Entries), func(i int) int { return strings.Compare(nadKey, p.Entries[i].Key.NADKey()) })
}

// SiblingsOf returns the pod's entries that share their addresses with that of a port: see portaddr.SiblingKeys.
func (p *Pod) SiblingsOf(k rowgroup.Key) (siblings []Entry) {
	if len(p.Entries) < 2 {
		return nil
	}
	for _, nadKey := range portaddr.SiblingKeys(k.NADKey()) {
		if i, found := p.find(nadKey); found {
			siblings = append(siblings, p.Entries[i])
		}
	}
	return siblings
}

// WithPortNameOf returns the pod's other attachments whose ports would have the same name as k's.
func (p *Pod) WithPortNameOf(k rowgroup.Key) (others []Entry) {
	for i := range p.Entries {
		if k.SharesPortName(p.Entries[i].Key) {
			others = append(others, p.Entries[i])
		}
	}
	return others
}

// withNodeProblem returns the NAD keys of the entries in which the node daemon has recorded a problem with a reason.
func withNodeProblem(annotation, reason string) map[string]bool {
	if !strings.Contains(annotation, reason) {
		return nil // Most pods return here, without parsing the node's problems.
	}
	keys := map[string]bool{}
	for nadKey, report := range entryproblem.Node.Read(annotation) {
		keys[nadKey] = slices.ContainsFunc(report.Problems, func(found entryproblem.Problem) bool { return found.Reason == reason })
	}
	return keys
}

// vmName returns the "namespace/name" of a pod's virtual machine; "" if there is none.
func vmName(namespace string, p *Pod) string {
	if p == nil || p.VM == "" {
		return ""
	}
	return namespace + "/" + p.VM
}

// sameGuest reports whether two pods, which may be nil, are for the same guest.
func sameGuest(a, b *Pod) bool {
	if a == nil || b == nil || a.VM == "" || b.VM == "" {
		return false
	}
	return a.Namespace == b.Namespace && a.VM == b.VM || a.receivesGuestFrom(b) || b.receivesGuestFrom(a)
}

// SameVM reports whether two ports belong to the same guest, which may have its addresses on both.
func (s *Objects) SameVM(a, b rowgroup.Key) bool {
	return sameGuest(s.Pods.Get(a.PodName()), s.Pods.Get(b.PodName()))
}

// PodsOfGuest returns the names of all pods that belong to the same guest as p, including p. It returns none if p is nil
// or not a VM's pod.
func (s *Objects) PodsOfGuest(p *Pod) []string {
	var names []string
	for _, vm := range p.vmNames() {
		for name := range s.podsByVM.Get(vm) {
			if sameGuest(p, s.Pods.Get(name)) {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// vmNames returns the keys under which the index podsByVM lists a pod: its own VM, and the source VM of its migration.
func (p *Pod) vmNames() []string {
	switch {
	case p == nil || p.VM == "":
		return nil
	case p.SourceVM == "":
		return []string{vmName(p.Namespace, p)}
	}
	return []string{vmName(p.Namespace, p), p.SourceVM}
}

// receivesGuestFrom reports whether p is, or was, the target of a migration from the VM of another pod. Once the guest
// has arrived, newer pods of the source VM count as unrelated, because that VM's owner no longer controls the guest.
func (p *Pod) receivesGuestFrom(other *Pod) bool {
	return p.SourceVM == vmName(other.Namespace, other) && (p.Launcher.Awaited() || !other.Created.After(p.Created))
}

// PodRunningGuest returns the name of the pod in which the VM of the virt-launcher pod launcher currently runs, or ""
// if it runs in none. The pod named ignored is not considered.
func (s *Objects) PodRunningGuest(launcher *Pod, ignored string) string {
	var names []string
	var launchers []podnet.Launcher
	for _, name := range s.PodsOfGuest(launcher) {
		if p := s.Pods.Get(name); p.Active && name != ignored {
			names, launchers = append(names, name), append(launchers, p.Launcher)
		}
	}
	if i := podnet.GuestPod(launchers); i >= 0 {
		return names[i]
	}
	return ""
}

// MayBeFromOVNKubeNode reports whether a VM's entry lacks all that our node daemon writes about a NIC and its DHCP
// server.
func (e Entry) MayBeFromOVNKubeNode() bool {
	return e.Err == nil && e.vm == nil && !e.Server.IsValid() && e.Static == nil && e.Answer == nil && e.LeasesIPv4()
}

// IsOVNKubeGuest reports whether ovnkube-node has attached a VM's NIC. No node daemon watches such a guest, so its address is
// never confirmed, and its port stays open.
func (e Entry) IsOVNKubeGuest() bool {
	return e.IsVM && e.State == "" && e.MayBeFromOVNKubeNode()
}

// IsOVNKubeTarget reports whether ovnkube-node has attached a pod that is, or was, the target of a migration.
func (p *Pod) IsOVNKubeTarget(e Entry) bool {
	return p.Launcher.Target && e.IsOVNKubeGuest()
}
