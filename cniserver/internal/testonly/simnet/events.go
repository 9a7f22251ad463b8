// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package simnet

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	ktypes "k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// AnnotatedEvent records an Event of the node daemon with its facts.
func (a *API) AnnotatedEvent(ctx context.Context, namespace, name string, uid ktypes.UID, eventType, reason, message string, annotations map[string]string) error {
	if eventType == corev1.EventTypeWarning {
		a.mu.Lock()
		a.warnings = append(a.warnings, &corev1.Event{
			ObjectMeta: metav1.ObjectMeta{Annotations: annotations}, InvolvedObject: corev1.ObjectReference{UID: uid},
			Source: corev1.EventSource{Component: podevent.NodeComponent}, Type: eventType, Reason: reason, Message: message, LastTimestamp: metav1.Now(),
		})
		a.mu.Unlock()
	}
	return a.Event(ctx, namespace, name, uid, eventType, reason, message)
}

// Warnings returns the Events of type Warning so far, as the status command reads them.
func (a *API) Warnings() []*corev1.Event {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.warnings)
}
