// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kubestatus

import (
	"errors"
	"log/slog"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// TestNoVerdictWaitsForRejectedLease has the API reject the zone's Lease just before or just after a verdict is handed to
// the relay. Either way, the verdict must be written directly without a wait.
func TestNoVerdictWaitsForRejectedLease(t *testing.T) {
	w := NewWriter("a", nil, nil, nil, slog.New(slog.DiscardHandler))
	defer w.conditions.ShutDown()
	w.UseRelay("ns")
	deliver := func(name string) (handled bool) {
		policy := &unstructured.Unstructured{}
		policy.SetKind(KindPolicy)
		policy.SetName(name)
		return w.relay.deliver(policy, verdictOn(policy, w.author, nil))
	}

	if !deliver("early") {
		t.Error("the relay hasn't taken a verdict before the rejection")
	}
	w.relay.giveUp(errors.New("forbidden"))
	if got := w.conditions.Len(); got != 1 {
		t.Errorf("%d conditions are queued after the rejection, want 1", got)
	}
	if deliver("late") {
		t.Error("the relay has taken a verdict after the rejection")
	}
}
