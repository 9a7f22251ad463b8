// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package networks

import (
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestCondition(t *testing.T) {
	for _, test := range []struct {
		name            string
		outcome         outcome
		status          metav1.ConditionStatus
		reason, message string
	}{
		{"nothing selected", outcome{}, "True", "NetworkAttachmentDefinitionCreated",
			"NetworkAttachmentDefinition has been created in following namespaces: []"},
		{"all there", outcome{namespaces: []string{"lab", "yard"}}, "True", "NetworkAttachmentDefinitionCreated",
			"NetworkAttachmentDefinition has been created in following namespaces: [lab, yard]"},
		{"one is being deleted", outcome{namespaces: []string{"yard"}, deleting: []string{"lab/cameras"}}, "False", "NetworkAttachmentDefinitionDeleted",
			"NetworkAttachmentDefinition are being deleted: [lab/cameras]"},
		{"problems", outcome{namespaces: []string{"yard"}, deleting: []string{"lab/cameras"}, problems: []string{"b", "a"}}, "False", "NetworkAttachmentDefinitionSyncError",
			"a\nb"},
		{"control characters", outcome{problems: []string{"a\x1b[2J\nb"}}, "False", "NetworkAttachmentDefinitionSyncError", `a\x1b[2J b`},
		{"too much to say", outcome{problems: []string{strings.Repeat("ä", 20000)}}, "False", "NetworkAttachmentDefinitionSyncError",
			strings.Repeat("ä", 16382) + "..."},
	} {
		t.Run(test.name, func(t *testing.T) {
			if c := test.outcome.condition(); c.Type != "NetworkCreated" || c.Status != test.status || c.Reason != test.reason || c.Message != test.message {
				t.Errorf("got %+v", c)
			}
		})
	}
}

func TestReplace(t *testing.T) {
	then, now := time.Unix(1000, 0), time.Unix(2000, 0)
	there := []metav1.Condition{
		{Type: "Other", Status: "True", Reason: "R", Message: "m"},
		{Type: "NetworkCreated", Status: "True", Reason: "R", Message: "m", LastTransitionTime: metav1.NewTime(then)},
	}
	for _, test := range []struct {
		name      string
		there     []metav1.Condition
		condition metav1.Condition
		changed   bool
		since     time.Time
	}{
		{"the first", there[:1], metav1.Condition{Status: "True", Reason: "R", Message: "m"}, true, now},
		{"the same", there, metav1.Condition{Status: "True", Reason: "R", Message: "m"}, false, then},
		{"another message", there, metav1.Condition{Status: "True", Reason: "R", Message: "n"}, true, then},
		{"another status", there, metav1.Condition{Status: "False", Reason: "R", Message: "m"}, true, now},
	} {
		t.Run(test.name, func(t *testing.T) {
			test.condition.Type = "NetworkCreated"
			got, changed := replace(test.there, test.condition, now)
			if changed != test.changed || !got.LastTransitionTime.Time.Equal(test.since) {
				t.Errorf("changed: %t, since %v", changed, got.LastTransitionTime)
			}
		})
	}
}
