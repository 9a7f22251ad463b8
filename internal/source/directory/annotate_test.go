// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package directory

import (
	"os"
	"path/filepath"
	"testing"
)

func TestAnnotatePodReadsOtherFilesOnlyIfThePodHasMoved(t *testing.T) {
	dir := t.TempDir()
	put(t, dir, "web.yaml", podYAML)
	d := open(t, dir)
	put(t, dir, "other.json", pod("ns", "other", "u2"))
	appendLetter := func(old string) (string, error) { return old + "x", nil }
	if err := d.AnnotatePod(t.Context(), "ns", "web", "u1", "b", appendLetter); err != nil {
		t.Fatal(err)
	}
	if d.Pod("ns", "other") != nil {
		t.Error("the write has read another pod's file")
	}

	if err := os.Rename(filepath.Join(dir, "web.yaml"), filepath.Join(dir, "moved.yaml")); err != nil {
		t.Fatal(err)
	}
	if err := d.AnnotatePod(t.Context(), "ns", "web", "u1", "b", appendLetter); err != nil {
		t.Fatal(err)
	}
	web, err := d.GetPod(t.Context(), "ns", "web")
	if err != nil || web.Annotations["b"] != "xx" {
		t.Errorf("got %v (%v), want a pod with both changes", web, err)
	}
}

func TestEventReadsNoOtherFiles(t *testing.T) {
	dir := t.TempDir()
	put(t, dir, "web.yaml", podYAML)
	d := open(t, dir)
	put(t, dir, "other.json", pod("ns", "other", "u2"))
	must(t, d.AnnotatedEvent(t.Context(), "ns", "web", "u1", "Normal", "AddressAdopted", "the guest has adopted 10.0.0.1", nil))
	if d.Pod("ns", "other") != nil {
		t.Error("the Event has read another pod's file")
	}
	events, err := readEvents(d.eventPath(Key{"Pod", "ns", "web"}))
	if err != nil || len(events) != 1 {
		t.Errorf("got the Events %v (%v), want one", events, err)
	}
}

func TestGetPodReadsNoOtherFiles(t *testing.T) {
	dir := t.TempDir()
	put(t, dir, "web.json", pod("ns", "web", "u1"))
	d := open(t, dir)
	put(t, dir, "web.json", pod("ns", "web", "newer"))
	put(t, dir, "other.json", pod("ns", "other", "u2"))
	web, err := d.GetPod(t.Context(), "ns", "web")
	if err != nil || web.UID != "newer" {
		t.Errorf("got %v (%v), want the pod as it is now", web, err)
	}
	if d.Pod("ns", "other") != nil {
		t.Error("GetPod has read another pod's file")
	}
	if _, err := d.GetPod(t.Context(), "ns", "other"); err != nil {
		t.Errorf("a pod in a new file: %v", err)
	}
}
