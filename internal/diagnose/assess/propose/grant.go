// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package propose

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/granttext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Grantee is an attachment for which grants are proposed. On a node, its evidence has neither the pod nor the NAD.
type Grantee struct {
	Evidence     evidence.Evidence
	Network      string
	KnownSubnets []netip.Prefix
	IsGuest      bool
	// Privileges are those that it has.
	Privileges podnet.Privileges
}

// Restart says how a change of privileges, of an annotation or of the NAD takes effect.
func (g Grantee) Restart() string {
	if g.IsGuest {
		return "restart the VM"
	}
	return "recreate the pod"
}

// Grant returns the remedy that applies a NetworkGrant. A tenant chooses what it asks for, so the text names the risk.
func (g Grantee) Grant(kind remedyKind, text string, p granttext.Proposal) finding.Remedy {
	p.Network = g.Network
	p.Namespace = g.Evidence.Namespace
	p.Subnets = slices.Concat(p.Subnets, g.KnownSubnets)
	object, placeholders := p.Object()
	if len(placeholders) > 0 {
		text += fmt.Sprintf(" (fill in %s first)", strings.Join(placeholders, " and "))
	}
	if risk := p.Risk(); risk != "" {
		text += " (risk: " + risk + ")"
	}
	return kind.With(text, finding.Change{Object: object})
}

// GrantPrivileges returns the remedy that grants privileges, and has the workload ask for just these beside its present ones.
func (g Grantee) GrantPrivileges(kind remedyKind, text string, privileges podnet.Privileges) finding.Remedy {
	grant := g.Grant(kind, text, granttext.Proposal{Privileges: privileges})
	return g.WithRequest(kind, grant, selection.ApplianceAnnotation, g.AnnotationFor(podnet.Appliance{Privileges: privileges}))
}

// AnnotationFor returns the annotation that asks for privileges beside the present ones.
func (g Grantee) AnnotationFor(wanted podnet.Appliance) string {
	if pod := g.Evidence.Subject; pod != nil {
		request, _ := selection.Parse(pod.Annotations, pod.Namespace).StaticRequest(g.Evidence.NADKey) // It is nil after an error.
		if request != nil && request.Appliance != nil && request.Appliance.All {
			return g.Annotation(selection.ApplianceAnnotation)
		}
	}
	if wanted.All {
		return g.AnnotationWith(selection.ApplianceAnnotation, true)
	}
	all := granttext.Proposal{Privileges: granttext.SumOf(g.Privileges, wanted.Privileges)}
	return g.AnnotationWith(selection.ApplianceAnnotation, all.WrittenPrivileges())
}

// WithRequest adds to a remedy the annotation that asks for what is granted, unless the workload has that already.
func (g Grantee) WithRequest(kind remedyKind, r finding.Remedy, key, value string) finding.Remedy {
	patch := g.TemplatePatch(key, value)
	switch {
	case g.Annotation(key) == value:
		r.Text += ", and " + g.Restart()
		return r
	case patch == nil:
		r.Text += ", and " + g.RestartWith(key, value)
		return r
	case g.IsGuest:
		r.Text += ", patch the VM, and restart it"
	default:
		r.Text += fmt.Sprintf(", then patch the %s, which by default replaces all its pods", patch.Kind)
	}
	return kind.With(r.Text, append(r.Changes, finding.Change{Patch: patch})...)
}

// RestartWith says to restart the workload with an annotation. Its value is JSON, and includes what the tenant has written.
func (g Grantee) RestartWith(key, value string) string {
	value = strings.ReplaceAll(value, "'", `\u0027`)
	if len(plaintext.Escape(value)) > plaintext.MaxLine/2 { // It might be printed without its middle.
		return fmt.Sprintf("%s after you have added that to the annotation %s", g.Restart(), key)
	}
	return fmt.Sprintf("%s with the annotation %s: '%s'", g.Restart(), key, value)
}

// Annotation returns an annotation of the workload's pod, or "".
func (g Grantee) Annotation(key string) string {
	if g.Evidence.Subject == nil {
		return ""
	}
	return g.Evidence.Subject.Annotations[key]
}

// AnnotationWith returns an annotation that has a value for each attachment, with another value for this one.
func (g Grantee) AnnotationWith(key string, value any) string {
	var others map[string]any
	_ = json.Unmarshal([]byte(g.Annotation(key)), &others) // A missing or invalid annotation has nothing to keep.
	values := map[string]any{g.Evidence.NADKey: value}
	delete(others, g.Evidence.NADKey)
	delete(others, strings.TrimPrefix(g.Evidence.NADKey, g.Evidence.Namespace+"/"))
	maps.Copy(values, others)
	text, _ := json.Marshal(values) // All values are plain JSON.
	return string(text)
}

// TemplatePatch returns the patch that annotates the workload's next pods, or nil if their template isn't known. A patch of
// the pod itself would do nothing, because the annotations count only at its start.
func (g Grantee) TemplatePatch(key, value string) *finding.Patch {
	pod := g.Evidence.Subject
	if pod == nil {
		return nil
	}
	patch := func(apiVersion, kind, name string) *finding.Patch {
		if !finding.IsObjectName(name) {
			return nil
		}
		merge := nestedIn("spec.template.metadata.annotations", map[string]any{key: value})
		return &finding.Patch{APIVersion: apiVersion, Kind: kind, Namespace: pod.Namespace, Name: name, Merge: merge}
	}
	if vm := podnet.VMName(pod); vm != "" && !g.Evidence.LacksVirtualMachine {
		return patch("kubevirt.io/v1", "VirtualMachine", vm)
	}
	owner := metav1.GetControllerOf(pod)
	if owner == nil || owner.APIVersion != "apps/v1" {
		return nil
	}
	if owner.Kind == "StatefulSet" || owner.Kind == "DaemonSet" {
		return patch(owner.APIVersion, owner.Kind, owner.Name)
	}
	if name, hasHash := strings.CutSuffix(owner.Name, "-"+pod.Labels[templateHashLabel]); hasHash && owner.Kind == "ReplicaSet" {
		return patch(owner.APIVersion, "Deployment", name)
	}
	return nil
}

const templateHashLabel = "pod-template-hash"

// instanceLabel tells a VM from all others. Older versions of KubeVirt have only a label with the host name, which VMs may share.
const instanceLabel = "vmi.kubevirt.io/id"

// LastingLabels returns the labels that select the workload's present and future pods.
func (g Grantee) LastingLabels() map[string]string {
	pod := g.Evidence.Subject
	if pod == nil {
		return nil
	}
	if id := pod.Labels[instanceLabel]; id != "" {
		return map[string]string{instanceLabel: id}
	}
	if podnet.VMName(pod) != "" {
		return nil
	}
	labels := maps.Clone(pod.Labels)
	for _, ofRevision := range []string{templateHashLabel, "controller-revision-hash", "pod-template-generation"} {
		delete(labels, ofRevision)
	}
	return labels
}
