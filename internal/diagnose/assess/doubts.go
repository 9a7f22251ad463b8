// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"maps"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// A Doubt is about a daemon or a dependency that has no finding, but is not known to work either.
type Doubt struct {
	// Part is the daemon's label app.kubernetes.io/name, or the dependency's name.
	Part string
	// What says what could not be found out, and why.
	What string
}

// restartingOnNode are the node daemon's dependencies whose errors count only after a while. Writes are left out, because one
// namespace's webhook can make them fail.
var restartingOnNode = []dependency.Name{dependency.APIRead, dependency.OVNController, dependency.Chassis}

// Doubts returns what the questions to ready daemons have left open. ControllerDoubt has the rest about the controllers.
func (d *Daemons) Doubts() (doubts []Doubt) {
	for _, node := range slices.Sorted(maps.Keys(d.Nodes)) {
		for _, pod := range readyAmong(d.Nodes[node], d.MayServe(node)) {
			answer := d.Answers[pod.Name]
			if answer.Err != nil {
				doubts = append(doubts, Doubt{podevent.NodeComponent, answer.describeError("the node daemon", pod)})
			}
			for _, s := range answer.Dependencies.InError().Only(restartingOnNode...) {
				doubts = append(doubts, Doubt{string(s.Name), fmt.Sprintf("the state of %s, because of a new error that may still pass: pod %s %s: %s", s.Name, pod.Name, s.Name.Problem(), s.LastError)})
			}
		}
	}
	for _, node := range slices.Sorted(maps.Keys(d.Controllers)) {
		if _, isLed := d.leaderAmong(d.Controllers[node]); isLed {
			continue
		}
		for _, pod := range readyAmong(d.Controllers[node], d.MayControl(node)) {
			if answer := d.Answers[pod.Name]; answer.Err != nil && !answer.IsSilent {
				doubts = append(doubts, Doubt{podevent.ControllerComponent, answer.describeError("the controller", pod)})
			}
		}
	}
	return doubts
}

// Unreached says which controllers a user with the right to ask them could not ask.
func (d *Daemons) Unreached() (what []string) {
	for _, doubt := range d.Doubts() {
		if doubt.Part == podevent.ControllerComponent && doubt.What != lacksExec {
			what = append(what, doubt.What)
		}
	}
	return what
}

const lacksExec = "the daemons' own checks, for lack of the permission pods/exec on their pods"

// readyAmong returns the ready pods of a daemon, or none if that daemon has a finding.
func readyAmong(pods []DaemonPod, mayWork bool) []DaemonPod {
	return slices.DeleteFunc(slices.Clone(pods), func(pod DaemonPod) bool { return !pod.IsReady || !mayWork })
}

// describeError tells a daemon that has not answered from one that the question has not reached.
func (a DaemonAnswer) describeError(daemon string, pod DaemonPod) string {
	switch {
	case apierrors.IsForbidden(a.Err):
		return lacksExec
	case a.IsSilent:
		return fmt.Sprintf("%s in pod %s, which does not answer: %s", daemon, pod.Name, describeSilence(a.Err))
	}
	return fmt.Sprintf("%s in pod %s, which could not be asked: %s", daemon, pod.Name, describeSilence(a.Err))
}
