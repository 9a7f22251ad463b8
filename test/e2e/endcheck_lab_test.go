// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"syscall"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestEndCheckFindsFalseAlarms forges an outage of a pod and of a guest, and then makes it true.
func TestEndCheckFindsFalseAlarms(t *testing.T) {
	t.Parallel()
	keepSetup(t, "it writes the node daemon's fields of an entry")
	w := newWorld(t, site.Options{})
	w.endsWithFault("the test forges entries")
	web := w.attachMember("default", "web", 0, nil)
	v := w.newVM("db", 0)
	w.bootGuestOnline(v)
	if !w.RunsPresentDaemons() {
		t.Error("the end check would leave out an ordinary site")
	}
	w.must(w.StopNode(0, syscall.SIGTERM))
	for _, pod := range []*corev1.Pod{web.pod, v.pod} {
		w.must(w.checkNoWorkingWorkloadListed())
		w.forgeProblems(pod, entryproblem.Problem{Reason: podevent.SiteUnreachable, Message: "forged"})
		poll.Eventually(t, poll.True("the false alarm of "+pod.Name, func() bool { return w.checkNoWorkingWorkloadListed() != nil }))
		repair := worldNode{w, 0}.removeVLAN()
		w.must(w.checkNoWorkingWorkloadListed())
		repair()
		w.forgeProblems(pod)
	}
}

func (w *world) forgeProblems(pod *corev1.Pod, problems ...entryproblem.Problem) {
	w.t.Helper()
	w.must(w.ChangePod(pod.Namespace, pod.Name, func(pod *corev1.Pod) {
		annotation, err := entryproblem.Node.Write(pod.Annotations[w.Annotation()], "default/lan", entryproblem.Report{Problems: problems})
		w.must(err)
		pod.Annotations[w.Annotation()] = annotation
	}))
}
