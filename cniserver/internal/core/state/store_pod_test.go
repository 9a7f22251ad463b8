// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"log/slog"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// TestOfPod looks for a pod's attachments among those of its namesakes, after a restart.
func TestOfPod(t *testing.T) {
	dir := t.TempDir()
	open := func() *Store {
		s, err := Open(dir, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	before := open()
	for _, a := range []Attachment{
		{ContainerID: "new", IfName: "net1", Namespace: "ns", Pod: "web", UID: "2"},
		{ContainerID: "new", IfName: "net2", Namespace: "ns", Pod: "web", UID: "2"},
		{ContainerID: "old", IfName: "net1", Namespace: "ns", Pod: "web", UID: "1"},
		{ContainerID: "other", IfName: "net1", Namespace: "other", Pod: "web", UID: "3"},
	} {
		if err := before.Put(a.Key(), a); err != nil {
			t.Fatal(err)
		}
	}
	s := open()
	for name, meta := range map[string]metav1.ObjectMeta{
		"pod":        {Namespace: "ns", Name: "web", UID: "2"},
		"mirror pod": {Namespace: "ns", Name: "web", UID: "4", Annotations: map[string]string{corev1.MirrorPodAnnotationKey: "2"}},
	} {
		var got []string
		for _, a := range s.OfPod(&corev1.Pod{ObjectMeta: meta}) {
			got = append(got, a.Key())
		}
		slices.Sort(got)
		if want := []string{"new:net1", "new:net2"}; !slices.Equal(got, want) {
			t.Errorf("the %s has the attachments %v, want %v", name, got, want)
		}
	}
}
