// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthrules

import (
	"context"
	"errors"
	"maps"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
)

// UncheckedBy is a check that some daemons can't make as they are set up, or that needs their answer and got none.
type UncheckedBy struct {
	dependency.Unchecked
	// Pods are those that have said so. Not all are asked, so others may be set up alike.
	Pods []string `json:"pods"`
}

// addUnchecked lists each check once for each of its reasons.
func (h *Health) addUnchecked(c Cluster) {
	if c.Daemons == nil {
		return
	}
	for _, pod := range slices.Sorted(maps.Keys(c.Daemons.Answers)) {
		for _, u := range uncheckedOf(c.Daemons.Answers[pod]) {
			i := slices.IndexFunc(h.Unchecked, func(by UncheckedBy) bool { return by.Unchecked == u })
			if i < 0 {
				i = len(h.Unchecked)
				h.Unchecked = append(h.Unchecked, UncheckedBy{Unchecked: u})
			}
			h.Unchecked[i].Pods = append(h.Unchecked[i].Pods, pod)
		}
	}
}

// uncheckedOf returns the checks that a daemon's answer lacks. Kubernetes takes most of a minute to notice a dead node, and
// until then only a question that times out shows it.
func uncheckedOf(answer assess.DaemonAnswer) []dependency.Unchecked {
	if errors.Is(answer.Err, context.DeadlineExceeded) || apierrors.IsInternalError(answer.Err) {
		return []dependency.Unchecked{{Name: dependency.Node, Why: "the API server has got no answer from the daemon, as when its node has just failed"}}
	}
	return answer.Unchecked
}
