// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/kubeuser"
)

// optionalDaemons are the other daemons that have a readiness probe. They answer only the question for their dependencies.
var optionalDaemons = []string{"services", "crd"}

// OptionalDaemonSocket returns the abstract socket of the daemon that one of the commands services and crd runs.
func OptionalDaemonSocket(command string) string { return "@" + Program + "-" + command }

// addOptional notes the pod of an optional daemon, if that has to be asked why it is not ready.
func (h *health) addOptional(pod *corev1.Pod, state assess.DaemonPod) {
	app := pod.Labels[kubeuser.AppLabel]
	role := strings.TrimPrefix(app, Program+"-")
	if !state.IsFailing || !slices.Contains(optionalDaemons, role) {
		return
	}
	h.running = append(h.running, runningDaemon{pod: pod.Name, node: pod.Spec.NodeName, role: role, isFailing: true})
	h.Optional = append(h.Optional, assess.OptionalPod{App: app, DaemonPod: state})
}

// dependenciesAnswer is what any daemon answers to evidence.DependenciesQuestion.
type dependenciesAnswer struct {
	Dependencies     dependency.States
	Unchecked        []dependency.Unchecked
	Leads, IsStandby bool
	Behind           string
	ObjectProblems   []evidence.ObjectProblem
}

func (a dependenciesAnswer) facts() assess.DaemonAnswer {
	return assess.DaemonAnswer{
		Dependencies: a.Dependencies, Unchecked: a.Unchecked, Leads: a.Leads, IsStandby: a.IsStandby, Behind: a.Behind, NADProblems: a.ObjectProblems,
	}
}

// answerOrCause asks a daemon. One that is starting, or can't be elected, answers only the question for its dependencies.
// The error is then an assess.WaitingError.
func answerOrCause[A any](q evidence.Question, ask func(evidence.Question) ([]byte, error)) (*A, error) {
	answer, err := answered[A](ask(q))
	if err == nil || apierrors.IsForbidden(err) {
		return answer, err
	}
	standby, _ := answered[dependenciesAnswer](ask(evidence.DependenciesQuestion())) // The first error says more.
	if standby == nil || len(standby.Dependencies.Failing()) == 0 {
		return nil, err
	}
	return nil, assess.WaitingError{Err: err, For: standby.Dependencies.Failing()}
}
