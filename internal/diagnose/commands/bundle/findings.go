// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package bundle

import (
	"regexp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// failedNetwork matches the words with which Multus names the network whose plugin has failed.
var failedNetwork = regexp.MustCompile(`error adding container to network "[\w.-]+": `)

const errorLeftOut = "(the error is left out, because it may be another plugin's; the daemons' logs have their own errors)"

// RedactConditions returns conditions without their messages, for the findings in a bundle. OVN-Kubernetes writes conditions of
// the same types as ours on a NetworkQoS.
func RedactConditions(conditions []metav1.Condition) []metav1.Condition {
	redacted := slices.Clone(conditions)
	for i := range redacted {
		redacted[i].Message = errorLeftOut
	}
	return redacted
}

// RedactEvent returns an Event without the text of other programs, for the findings in a bundle. The kubelet's Events quote
// the error of whichever CNI plugin has failed, and no pattern can tell whether that holds a secret.
func RedactEvent(e *corev1.Event) *corev1.Event {
	if isOurComponent(e.Source.Component) {
		return e
	}
	redacted := *e
	redacted.Message = failedNetwork.FindString(e.Message) + errorLeftOut
	return &redacted
}
