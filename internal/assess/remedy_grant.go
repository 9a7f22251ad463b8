// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/granttext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/addrspan"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// grantee is an attachment for which grants are proposed. On a node, its evidence has neither the pod nor the NAD.
type grantee struct {
	evidence Evidence
	network  string
	subnets  []netip.Prefix
	isGuest  bool
	// privileges are those that it has.
	privileges podnet.Privileges
}

// restart says how a change of privileges, of an annotation or of the NAD takes effect.
func (g grantee) restart() string {
	if g.isGuest {
		return "restart the VM"
	}
	return "recreate the pod"
}

// grant returns the remedy that applies a NetworkGrant.
func (g grantee) grant(kind remedyKind, text string, p granttext.Proposal) finding.Remedy {
	p.Network = g.network
	p.Namespace = g.evidence.Namespace
	p.Subnets = slices.Concat(p.Subnets, g.subnets)
	object, placeholders := p.Object()
	if len(placeholders) > 0 {
		text += fmt.Sprintf(" (fill in %s first)", strings.Join(placeholders, " and "))
	}
	return kind.with(text, finding.Change{Object: object})
}

// grantPrivileges returns the remedy that grants privileges, and has the workload ask for just these beside its present ones.
func (g grantee) grantPrivileges(kind remedyKind, text string, privileges podnet.Privileges) finding.Remedy {
	grant := g.grant(kind, text+" to the whole namespace", granttext.Proposal{Privileges: privileges})
	return g.withRequest(kind, grant, selection.ApplianceAnnotation, g.annotationFor(podnet.Appliance{Privileges: privileges}))
}

// annotationFor returns the annotation that asks for privileges beside the present ones.
func (g grantee) annotationFor(wanted podnet.Appliance) string {
	if pod := g.evidence.Subject; pod != nil {
		request, _ := selection.Parse(pod.Annotations, pod.Namespace).StaticRequest(g.evidence.NADKey) // It is nil after an error.
		if request != nil && request.Appliance != nil && request.Appliance.All {
			return g.annotation(selection.ApplianceAnnotation)
		}
	}
	if wanted.All {
		return g.annotationWith(selection.ApplianceAnnotation, true)
	}
	all := granttext.Proposal{Privileges: granttext.SumOf(g.privileges, wanted.Privileges)}
	return g.annotationWith(selection.ApplianceAnnotation, all.WrittenPrivileges())
}

// grantVirtualIPs is like grantPrivileges, for virtual IPs in addition to the present ones.
func (g grantee) grantVirtualIPs(text string, present, further []netip.Addr) finding.Remedy {
	value := g.annotationWith(selection.VirtualAnnotation, podnet.Texts(addrspan.Of(slices.Concat(present, further))))
	return g.withRequest(grantVirtualIP, g.grant(grantVirtualIP, text, granttext.Proposal{Addrs: further}), selection.VirtualAnnotation, value)
}

// withRequest adds to a remedy the annotation that asks for what is granted, unless the workload has that already.
func (g grantee) withRequest(kind remedyKind, r finding.Remedy, key, value string) finding.Remedy {
	patch := g.templatePatch(key, value)
	switch {
	case g.annotation(key) == value:
		r.Text += ", and " + g.restart()
		return r
	case patch == nil:
		r.Text += ", and " + g.restartWith(key, value)
		return r
	case g.isGuest:
		r.Text += ", patch the VM, and restart it"
	default:
		r.Text += fmt.Sprintf(", then patch the %s, which by default replaces all its pods", patch.Kind)
	}
	return kind.with(r.Text, append(r.Changes, finding.Change{Patch: patch})...)
}

// restartWith says to restart the workload with an annotation. Its value is JSON, and includes what the tenant has written.
func (g grantee) restartWith(key, value string) string {
	value = strings.ReplaceAll(value, "'", `\u0027`)
	if len(plaintext.Escape(value)) > plaintext.MaxLine/2 { // It might be printed without its middle.
		return fmt.Sprintf("%s after you have added that to the annotation %s", g.restart(), key)
	}
	return fmt.Sprintf("%s with the annotation %s: '%s'", g.restart(), key, value)
}

func (g grantee) annotation(key string) string {
	if g.evidence.Subject == nil {
		return ""
	}
	return g.evidence.Subject.Annotations[key]
}

// annotationWith returns an annotation that has a value for each attachment, with another value for this one.
func (g grantee) annotationWith(key string, value any) string {
	var others map[string]any
	_ = json.Unmarshal([]byte(g.annotation(key)), &others) // A missing or invalid annotation has nothing to keep.
	values := map[string]any{g.evidence.NADKey: value}
	delete(others, g.evidence.NADKey)
	delete(others, strings.TrimPrefix(g.evidence.NADKey, g.evidence.Namespace+"/"))
	maps.Copy(values, others)
	text, _ := json.Marshal(values) // All values are plain JSON.
	return string(text)
}

// templatePatch returns the patch that annotates the workload's next pods, or nil if their template isn't known. A patch of
// the pod itself would do nothing, because the annotations count only at its start.
func (g grantee) templatePatch(key, value string) *finding.Patch {
	pod := g.evidence.Subject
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
	if vm := podnet.VMName(pod); vm != "" && !g.evidence.LacksVirtualMachine {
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

// lastingLabels returns the labels that select the workload's present and future pods.
func (g grantee) lastingLabels() map[string]string {
	pod := g.evidence.Subject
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
