// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/podnic"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/namedport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/packed"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// pod holds the parts of a Pod that affect the rows. It is immutable.
type pod struct {
	namespace  string
	uid, node  string
	labels     map[string]string
	namedPorts namedport.List
	created    time.Time
	annotation string
	// delegated lists the fields of the pod's network selection that only another CNI plugin can implement.
	delegated []selection.Delegated
	// vm is the name of the virtual machine that runs in the pod; "" for none.
	vm string
	// sourceVM is the "namespace/name" of a different VM whose guest migrates to this pod, or "" if there is none.
	sourceVM string
	// launcher is what podnet.GuestPod needs to know about a virtual machine's pod.
	launcher podnet.Launcher
	// nics names the interfaces of a virtual machine's pod that ovnkube-node may have attached. It is nil for other pods.
	nics *podnic.Pod
	// active means that the pod is scheduled and has not completed. terminating means that it is being deleted.
	active, terminating bool
	// err is why the annotation, or one key in it, can't be read.
	err error
	// entries is nil when the annotation can't be read at all.
	entries []annotationEntry
	// packed is the form in which the pod is stored; nil if it is stored as it is. See podStore.
	packed *packed.Pod
}

// podWithoutAttachments returns the parts of a pod that need no parsing.
func podWithoutAttachments(p *corev1.Pod) *pod {
	return &pod{
		namespace:   p.Namespace,
		uid:         string(podnet.UID(p)),
		labels:      p.Labels,
		node:        p.Spec.NodeName,
		created:     p.CreationTimestamp.Time,
		vm:          podnet.VMName(p),
		active:      p.Spec.NodeName != "" && p.Status.Phase != corev1.PodSucceeded && p.Status.Phase != corev1.PodFailed,
		terminating: p.DeletionTimestamp != nil,
	}
}

func parsePod(p *corev1.Pod, annotation podnet.AnnotationKey) *pod {
	out := podWithoutAttachments(p)
	out.namedPorts = namedport.Of(p)
	out.annotation = annotation.Value(p)
	out.entries = []annotationEntry{}
	out.delegated = selection.Parse(p.Annotations, p.Namespace).DelegatedFields()
	networks, err := annotation.Parse(out.annotation)
	if out.vm != "" {
		out.launcher = podnet.LauncherOf(p, networks)
	}
	if err != nil {
		out.err, out.entries = err, nil
		return out
	}
	records := parseRecords(out.annotation)
	reports := entryproblem.Controller.Read(out.annotation)
	for _, nadKey := range networks.Keys() {
		switch {
		case nadKey == "default": // the cluster's own network
		case !rowgroup.ValidNADKey(nadKey):
			out.err = fmt.Errorf("annotation %s: key %q is not namespace/name or namespace/name/number", annotation, nadKey)
		default:
			e := parseEntry(annotation, networks, nadKey)
			e.setPort(rowgroup.Port(nadKey, p.Namespace, p.Name), out.vm != "")
			e.record = records[nadKey]
			e.report = reports[nadKey]
			out.entries = append(out.entries, e)
			out.sourceVM = cmp.Or(out.sourceVM, e.nic().Origin)
		}
	}
	if out.vm != "" && slices.ContainsFunc(out.entries, annotationEntry.mayBeFromOVNKubeNode) {
		out.nics = new(podnic.Of(p, annotation))
	}
	return out
}

// isAttaching reports whether the CNI ADD of an attachment has yet to get an address. A migration's target pod doesn't
// count, because its guest is already running.
func (p *pod) isAttaching(e annotationEntry) bool {
	if len(e.addrs) > 0 {
		return false
	}
	if p.vm == "" && !e.IPv6Only {
		return e.State != podnet.StateLost
	}
	return e.State == "" && !p.launcher.Awaited()
}

// wasAttached reports whether a pod's annotation proves that an attachment's port has existed. An ADD can't write an
// address or a guest's DHCP state without a port.
func (p *pod) wasAttached(e annotationEntry) bool {
	return len(e.addrs) > 0 || e.hadLease() || p.vm != "" && e.State != ""
}

func (p *pod) annotationProblems(o object.Ref) []problem.Problem {
	if p == nil || p.err == nil {
		return nil
	}
	return []problem.Problem{problem.New(o, podevent.InvalidAnnotation, p.err.Error())}
}

// same reports whether two versions of a pod lead to the same rows.
func (p *pod) same(other *pod) bool {
	return p.uid == other.uid && p.node == other.node && p.created.Equal(other.created) &&
		p.annotation == other.annotation && p.active == other.active && p.terminating == other.terminating && p.vm == other.vm &&
		p.launcher.Arrived == other.launcher.Arrived && deepEqual(p.nics, other.nics) &&
		slices.Equal(p.delegated, other.delegated) && p.namedPorts == other.namedPorts &&
		maps.Equal(p.labels, other.labels)
}

// entry returns what the annotation says about an attachment; ok is false if it says nothing. Even then, e says
// whether the pod is a VM's, so that its port stays guarded.
func (p *pod) entry(k rowgroup.Key) (e annotationEntry, ok bool) {
	for _, e := range p.entries {
		if e.key == k {
			return e, true
		}
	}
	return annotationEntry{isVM: p.vm != ""}, false
}

// hasPortNameCollision reports whether the port of another of the pod's attachments would have the same name as k's.
func (p *pod) hasPortNameCollision(k rowgroup.Key) bool {
	return slices.ContainsFunc(p.entries, func(e annotationEntry) bool {
		return e.key != k && podnet.Prefix(e.key.NADKey()) == podnet.Prefix(k.NADKey())
	})
}
