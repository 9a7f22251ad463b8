// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package problem

import (
	"slices"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
)

func TestMessagesArePlainAndShort(t *testing.T) {
	r, pod := NewReporter(nil, nil, nil, nil), object.Ref{Name: "web"}
	r.Set("check", []Problem{{Object: pod, Reason: "Invalid", Message: "network \u202e" + strings.Repeat("x", 100000) + ": the reason"}})
	got := r.Messages(pod)["Invalid"]
	if len(got) > 2000 || !strings.HasPrefix(got, `network \u202e`) || !strings.HasSuffix(got, ": the reason") {
		t.Errorf("the message has %d bytes: %.100q", len(got), got)
	}
}

func TestMessageCountsFurtherProblems(t *testing.T) {
	policy := object.Ref{Kind: object.KindPolicy, Namespace: "ns", Name: "db"}
	r := NewReporter(nil, nil, nil, nil)
	r.Set("check", slices.Repeat([]Problem{{Object: policy, Reason: "Invalid", Message: "x"}}, 10000))
	if got, want := r.Messages(policy)["Invalid"], "x; x; x; x; x; x; x; x; and 9992 more"; got != want {
		t.Errorf("got %.200q, want %q", got, want)
	}
}
