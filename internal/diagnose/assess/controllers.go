// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// This file decides whether a node's controller is known to keep OVN in step. Of several controllers, only the leader counts.

// leaderAmong returns the answer of the pod that has said that it leads.
func (d *Daemons) leaderAmong(pods []DaemonPod) (DaemonAnswer, bool) {
	for _, pod := range pods {
		if answer := d.Answers[pod.Name]; answer.Leads {
			return answer, true
		}
	}
	return DaemonAnswer{}, false
}

// withoutBystanders leaves out the pods that are not known to do any harm beside a ready one: a standby, and a pod of a rollout
// that has not answered.
func (d *Daemons) withoutBystanders(pods []DaemonPod) []DaemonPod {
	return slices.DeleteFunc(slices.Clone(pods), func(pod DaemonPod) bool {
		answer := d.Answers[pod.Name]
		hasAnswered := answer.Leads || answer.Dependencies != nil
		return slices.ContainsFunc(pods, func(other DaemonPod) bool {
			isBeside := other.Name != pod.Name && other.IsReady && !d.Answers[other.Name].IsStandby
			return isBeside && (answer.IsStandby || !hasAnswered && !pod.IsReady && other.Owner != pod.Owner)
		})
	})
}

// standbyRisks returns a finding for each controller that has said what keeps it from taking over from a leader that works.
func (d *Daemons) standbyRisks() (risks []finding.Finding) {
	for _, node := range slices.Sorted(maps.Keys(d.Controllers)) {
		for _, pod := range d.Controllers[node] {
			failed := d.Answers[pod.Name].Dependencies.Failing()
			if len(failed) == 0 || !d.MayControl(node) || d.isPodStarting(pod) {
				continue
			}
			f := ofDependencies(podevent.ControllerNotReady, "pod "+pod.Name+", which doesn't lead,", failed)
			f.Subject = finding.Subject{Kind: finding.Daemon, Name: podevent.ControllerComponent}
			f.Impact = finding.AtRisk
			risks = append(risks, f)
		}
	}
	return risks
}

// ControllerDoubt says why a node's controller may not be in step although it has no finding, or returns "". Where no controller
// could be asked, a ready pod is taken to be in step. d may be nil.
func (d *Daemons) ControllerDoubt(node string) string {
	if d == nil || node == "" || !d.MayControl(node) {
		return ""
	}
	pods := d.controllersOf(node)
	if leader, ok := d.leaderAmong(pods); ok {
		return leader.ControllerDoubt()
	}
	candidates := slices.DeleteFunc(slices.Clone(pods), func(pod DaemonPod) bool {
		return d.Answers[pod.Name].IsStandby || !pod.IsReady && !pod.IsFailing
	})
	if len(candidates) == 0 && len(pods) > 0 {
		return noLeader
	}
	for _, pod := range candidates {
		if doubt := d.Answers[pod.Name].ControllerDoubt(); doubt != "" {
			return doubt
		}
		if pod.IsFailing {
			return fmt.Sprintf("the controller's pod %s is not ready, and may be the one that leads", pod.Name)
		}
	}
	return ""
}

const noLeader = "no controller leads yet"

// ControllerDoubt is Daemons.ControllerDoubt for the answer of the only controller.
func (a DaemonAnswer) ControllerDoubt() string {
	switch failed := a.Dependencies.InError().Only(enforcementNeeds...); {
	case a.IsSilent:
		return fmt.Sprintf("the controller does not answer: %s", describeSilence(a.Err))
	case len(failed) > 0:
		return fmt.Sprintf("the controller %s: %s", failed[0].Name.Problem(), failed[0].LastError)
	case a.IsStandby:
		return noLeader
	case a.Behind != "":
		return "OVN's rows are behind: " + a.Behind
	}
	return ""
}

// describeSilence returns the error of a question to a daemon, without Go's name for a timeout.
func describeSilence(err error) string {
	return strings.ReplaceAll(fmt.Sprint(err), context.DeadlineExceeded.Error(), "timed out")
}

// DescribeDoubt says what a command could not find out because of a controller's doubt.
func DescribeDoubt(doubt string) string { return "what OVN enforces, because " + doubt }

// LacksPort reports whether a finding says that the controller has not given an attachment the port that its entry describes.
func LacksPort(f finding.Finding) bool {
	reasons := []string{podevent.MACAddressInUse, podevent.NameCollision, podevent.TunnelKeysExhausted, podevent.NorthboundRefused, podevent.InternalError}
	return IsFault(f) && slices.Contains(reasons, f.Reason)
}
