// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

func (w *world) asJSON(value any) string {
	text, err := json.Marshal(value)
	w.must(err)
	return string(text)
}

// waitForTracedFindings waits until the findings in the JSON output of trace, for a pod with one attachment, meet a condition.
func (w *world) waitForTracedFindings(args []string, what string, isMet func([]finding.Finding) bool) {
	w.t.Helper()
	poll.Eventually(w.t, func() error {
		out, runErr := w.Lab.Nodes[0].Command(w.t.Context(), w.plainProduct(), append(slices.Clip(args), "-o", "json")...).Output()
		var traces []struct{ Assessment []finding.Finding }
		if err := json.Unmarshal(out, &traces); err != nil || len(traces) != 1 {
			return fmt.Errorf("trace has ended with %v, and printed: %s", runErr, out)
		}
		if !isMet(traces[0].Assessment) {
			return fmt.Errorf("want %s, but the findings are %s", what, w.asJSON(traces[0].Assessment))
		}
		return nil
	})
}

// waitForNamedRemedy waits until trace has a remedy of some name, and returns it with its finding.
func (w *world) waitForNamedRemedy(args []string, name string) (found finding.Finding, remedy finding.Remedy) {
	w.t.Helper()
	w.waitForTracedFindings(args, "the remedy "+name, func(findings []finding.Finding) bool {
		for _, found = range findings {
			for _, remedy = range found.Remedies {
				if remedy.Name == name {
					return true
				}
			}
		}
		return false
	})
	return found, remedy
}

// remedyLab is the part of a shared lab that one case of TestRemediesWork has: a network, a Deployment and a VirtualMachine,
// which all have the same name. It starts their pods as their controllers would.
type remedyLab struct {
	*world
	remedy string
	// annotations are those of the workload's template.
	annotations map[string]string
	// pod and call belong to the workload's present sandbox, and starts counts the sandboxes.
	pod    *corev1.Pod
	call   site.Call
	starts int
	// applied is the remedy that was applied last, and startsAtRemedy the value of starts at that time.
	applied        finding.Remedy
	startsAtRemedy int
}

func (l *remedyLab) resource(apiVersion, kind, namespace string) dynamic.ResourceInterface {
	return l.controlPlane.Dynamic.Resource(kube.ResourceOf(schema.FromAPIVersionAndKind(apiVersion, kind))).Namespace(namespace)
}

// configure changes the network's configuration.
func (l *remedyLab) configure(changes map[string]any) {
	l.lan = l.lanWith(changes)
	l.must(l.PutNetwork(l.lan))
}

// removePod ends the present sandbox, if there is one, to make room for the next.
func (l *remedyLab) removePod() {
	if l.pod != nil {
		worldNode{l.world, 0}.deleteLauncher(&vm{pod: l.pod, call: l.call}, corev1.PodSucceeded)
	}
	l.starts++
}

// createPod replaces the Deployment's pod, but doesn't attach the new one.
func (l *remedyLab) createPod() {
	l.removePod()
	name := l.lan.Name
	l.pod = l.Pod("default", fmt.Sprint(name, "-", l.starts), 0, "")
	l.pod.Labels = map[string]string{"app": name, "pod-template-hash": fmt.Sprint(l.starts)}
	l.pod.OwnerReferences = []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "ReplicaSet", Name: l.pod.Name, UID: "set", Controller: new(true)}}
	l.pod.Annotations = map[string]string{podnet.SelectionAnnotation: name}
	maps.Copy(l.pod.Annotations, l.annotations)
	l.call = l.prepareAdd(l.pod, l.lan)
}

// restartPod starts the Deployment's next pod, and runs a script in it.
func (l *remedyLab) restartPod(script string) *station {
	l.createPod()
	mac, addr := resultAddresses(l.t, l.callCNI(0, l.call))
	l.runIn(l.netns(), "sh", "-ec", script)
	return l.openStation(l.netns(), "net1", mac, addr.Addr())
}

func (l *remedyLab) netns() string { return l.call.ContainerID }

// restartVM starts the VirtualMachine's next pod.
func (l *remedyLab) restartVM() *vm {
	l.removePod()
	m := l.machineOnLAN(l.lan.Name)
	m.Annotations = l.annotations
	v := l.startVM(m, 0)
	l.pod = v.pod
	l.call = v.call
	return v
}

// applyRemedy waits until trace has the case's remedy, applies its changes as they are, and returns its finding.
func (l *remedyLab) applyRemedy() finding.Finding {
	l.t.Helper()
	found, remedy := l.waitForNamedRemedy(l.traceArgs(l.pod, 0), l.remedy)
	l.t.Log(finding.Text([]finding.Finding{found}, found.Observations[0].Time, 120))
	for _, change := range remedy.Changes {
		if change.Patch != nil {
			l.applyPatch(*change.Patch)
			continue
		}
		l.apply(l.asJSON(change.Object))
		l.waitForReadyGrant((&unstructured.Unstructured{Object: change.Object}).GetName())
	}
	l.applied = remedy
	l.startsAtRemedy = l.starts
	return found
}

// applyPatch has the API server merge a patch, and keeps the result for the next pod.
func (l *remedyLab) applyPatch(p finding.Patch) {
	options := metav1.PatchOptions{FieldValidation: metav1.FieldValidationStrict}
	patched, err := l.resource(p.APIVersion, p.Kind, p.Namespace).Patch(l.t.Context(), p.Name, types.MergePatchType, []byte(l.asJSON(p.Merge)), options)
	l.must(err)
	if p.Name != l.lan.Name {
		return
	}
	if config, isNAD, _ := unstructured.NestedString(patched.Object, "spec", "config"); isNAD {
		l.lan.Config = nil
		l.must(json.Unmarshal([]byte(config), &l.lan.Config))
	}
	annotations, _, err := unstructured.NestedStringMap(patched.Object, "spec", "template", "metadata", "annotations")
	l.must(err)
	maps.Copy(l.annotations, annotations)
}

// grant applies a grant that the workload has from the start. fields are further ones of its spec.
func (l *remedyLab) grant(mode string, fields ...string) {
	l.setPortSecurity(l.lan.Name, "default", mode, fields...)
	l.waitForReadyGrant(l.lan.Name + "-default")
}

func (l *remedyLab) waitForReadyGrant(name string) {
	l.t.Helper()
	poll.Eventually(l.t, func() error {
		grant, err := l.resource("ovn-dhcp-ipam.io/v1alpha1", "NetworkGrant", "").Get(l.t.Context(), name, metav1.GetOptions{})
		if err == nil && !strings.Contains(l.asJSON(grant.Object["status"]), `"status":"True","type":"Ready"`) {
			return fmt.Errorf("the grant is not ready: %v", grant.Object)
		}
		return err
	})
}

// waitOutside sends a frame until it arrives on the physical network.
func (l *remedyLab) waitOutside(from *station, frame []byte) {
	l.t.Helper()
	l.waitForFrame(from, l.openStationIn(l.Lab.PhysNetns(), l.Lab.Phys.Bridge, nil, l.Lab.Phys.Gateway), frame)
}
