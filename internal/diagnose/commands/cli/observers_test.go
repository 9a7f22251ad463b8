// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/status"
)

func TestDisabledObserversOfPod(t *testing.T) {
	for args, want := range map[string]string{
		"node":                                 "",
		"node --disable-observers=trace,audit": "audit, trace",
		"node --disable-observers drops --x":   "drops",
		"node --disable-observers=drops --disable-observers=drops,capture,later": "capture, drops",
		"node --no-site-probes --scheduling=false":                               "scheduling, site-probes",
		"node --no-site-probes=false --scheduling":                               "",
		"node --node-name no-site-probes":                                        "",
		"node --disable-observers":                                               "",
	} {
		pod := &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{{Args: strings.Fields(args)}}}}
		if got := disabledObserversOf(pod).String(); got != want {
			t.Errorf("%s: got %q, want %q", args, got, want)
		}
	}
}

func TestUncheckedAttachments(t *testing.T) {
	var unchecked uncheckedAttachments
	for _, step := range []struct {
		disabled string
		isNew    bool
	}{{"", false}, {"audit", false}, {"drops", true}, {"drops", false}, {"audit problems", true}} {
		if got := unchecked.add(status.Attachment{DisabledObservers: strings.Fields(step.disabled)}); got != step.isNew {
			t.Errorf("%q: got %t", step.disabled, got)
		}
	}
	const want = "problems may be missing for 3 attachments, because these observers are turned off: drops, problems"
	if got := strings.Join(unchecked.warnings(), "\n"); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestEmptyDumpsWarning(t *testing.T) {
	for _, test := range []struct{ off, chosen, want string }{{"", "", ""}, {"a b", "", "2 nodes"}, {"a b", "b c", "1 node"}, {"a", "c", ""}} {
		got := emptyDumpsWarning(strings.Fields(test.off), strings.Fields(test.chosen))
		if !strings.Contains(got, test.want) || (got == "") != (test.want == "") {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}
