// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
)

// dependenciesAnswer is what any daemon answers to evidence.DependenciesQuestion.
type dependenciesAnswer struct {
	Dependencies dependency.States
	Unchecked    []dependency.Unchecked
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
