//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sync/errgroup"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/adopted"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/directory"
	kubesource "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// contractSource is a source of objects, with a world that has only those objects.
type contractSource struct {
	*world
	pods      cniserver.Pods
	adoptions controller.AdoptionStore
}

// TestSourceContract checks that the directory and the Kubernetes API behave alike where the daemons rely on it.
func TestSourceContract(t *testing.T) {
	t.Parallel()
	for name, open := range map[string]func(*testing.T) contractSource{"directory": openDirectorySource, "Kubernetes": openKubeSource} {
		t.Run(name, func(t *testing.T) {
			s := open(t)
			s.testConcurrentAnnotations()
			s.testOtherUID()
			s.testAdoptionOrder()
		})
	}
}

// TestAnnotationWriteOutlastsOtherWriter has OVN-Kubernetes annotate a pod between our read and our patch. The API server
// rejects that patch, although our own annotation is as it was.
func TestAnnotationWriteOutlastsOtherWriter(t *testing.T) {
	t.Parallel()
	s := openKubeSource(t)
	pod := s.createPod("web")
	s.must(s.pods.AnnotatePod(t.Context(), pod.Namespace, pod.Name, pod.UID, podnet.OwnAnnotation, func(string) (string, error) {
		theirs := func(string) (string, error) { return "theirs", nil }
		return "ours", s.pods.AnnotatePod(t.Context(), pod.Namespace, pod.Name, pod.UID, podnet.Annotation, theirs)
	}))
	if got := s.readPod(pod.Name).Annotations; got[podnet.OwnAnnotation] != "ours" || got[podnet.Annotation] != "theirs" {
		t.Errorf("the annotations are %v, want those of both writers", got)
	}
}

func openDirectorySource(t *testing.T) contractSource {
	w := &world{Site: &site.Site{Objects: t.TempDir()}, t: t}
	dir, err := directory.Open(w.Objects, slog.New(slog.DiscardHandler))
	w.must(err)
	w.runUntilEnd(func(ctx context.Context) error { return dir.Run(ctx, func(_, _, _ string) {}, func() {}) })
	return contractSource{w, dir, dir}
}

func openKubeSource(t *testing.T) contractSource {
	w := &world{controlPlane: kube.New(t, kube.Options{}), t: t}
	admin, err := w.controlPlane.Kubeconfig("admin", "system:masters")
	w.must(err)
	client, err := kubesource.New(kubesource.Config{Kubeconfig: admin, Component: "test", Log: slog.New(slog.DiscardHandler)})
	w.must(err)
	return contractSource{w, client, client.NewSource("").WithAdoptionsIn("default")}
}

// runUntilEnd runs a function that must not return before the test ends.
func (w *world) runUntilEnd(run func(context.Context) error) {
	var running sync.WaitGroup
	w.t.Cleanup(running.Wait)
	running.Go(func() {
		if err := run(w.t.Context()); w.t.Context().Err() == nil {
			w.t.Errorf("the source has stopped: %v", err)
		}
	})
}

func (s contractSource) createPod(name string) *corev1.Pod {
	metadata := "namespace: default, name: " + name
	if s.controlPlane == nil {
		metadata += ", uid: " + name
	}
	s.apply("{apiVersion: v1, kind: Pod, metadata: {" + metadata + "}, spec: {containers: [{name: app, image: app}]}}")
	return s.readPod(name)
}

func (s contractSource) readPod(name string) *corev1.Pod {
	pod, err := s.pods.GetPod(s.t.Context(), "default", name)
	s.must(err)
	return pod
}

// appendMark makes a pod's annotation one character longer.
func (s contractSource) appendMark(pod *corev1.Pod) error {
	return s.pods.AnnotatePod(s.t.Context(), pod.Namespace, pod.Name, podnet.UID(pod), podnet.OwnAnnotation, func(old string) (string, error) {
		return old + "x", nil
	})
}

func (s contractSource) testConcurrentAnnotations() {
	const writers = 8
	pod := s.createPod("shared")
	var group errgroup.Group
	for range writers {
		group.Go(func() error { return s.appendMark(pod) })
	}
	s.must(group.Wait())
	if got := s.readPod(pod.Name).Annotations[podnet.OwnAnnotation]; got != strings.Repeat("x", writers) {
		s.t.Errorf("after %d concurrent changes, the annotation is %q", writers, got)
	}
}

func (s contractSource) testOtherUID() {
	previous := s.createPod("replaced").DeepCopy()
	previous.UID = "previous"
	if err := s.appendMark(previous); !apierrors.IsNotFound(err) {
		s.t.Errorf("a write for the previous pod of that name gives %v, want NotFound", err)
	}
	if got := s.readPod(previous.Name).Annotations; len(got) > 0 {
		s.t.Errorf("the new pod has the annotations %v", got)
	}
}

// testAdoptionOrder checks that a watch shows each record's changes in order, and that stale writes fail.
func (s contractSource) testAdoptionOrder() {
	ctx := s.t.Context()
	changes := make(chan *coordinationv1.Lease, 16)
	s.runUntilEnd(func(ctx context.Context) error {
		return s.adoptions.WatchAdoptions(ctx, func(_ string, lease *coordinationv1.Lease) { changes <- lease }, func() {})
	})
	next := func() *coordinationv1.Lease {
		poll.Eventually(s.t, poll.True("a change of a record", func() bool { return len(changes) > 0 }))
		return <-changes
	}
	holder := adopted.Holder{Network: "lan", Namespace: "default", MAC: "00:50:56:00:00:01"}
	record := adopted.Record{Holder: holder, Addr: netip.MustParseAddr("192.0.2.10")}
	s.must(s.adoptions.CreateAdoption(ctx, record.Lease()))
	if err := s.adoptions.CreateAdoption(ctx, record.Lease()); !apierrors.IsAlreadyExists(err) {
		s.t.Errorf("a second creation gives %v, want AlreadyExists", err)
	}

	first, err := adopted.FromLease(next())
	s.must(err)
	first.VM = "renamed"
	s.must(s.adoptions.UpdateAdoption(ctx, first.Lease()))
	second, err := adopted.FromLease(next())
	s.must(err)
	if second.VM != first.VM {
		s.t.Errorf("after the update, the record is %+v", second)
	}
	for _, err := range []error{s.adoptions.UpdateAdoption(ctx, first.Lease()), s.adoptions.DeleteAdoption(ctx, first.Lease())} {
		if !apierrors.IsConflict(err) {
			s.t.Errorf("a write of the previous version gives %v, want Conflict", err)
		}
	}

	s.must(s.adoptions.DeleteAdoption(ctx, second.Lease()))
	if lease := next(); lease != nil {
		s.t.Errorf("after the deletion, the watch shows %+v", lease)
	}
	if err := s.adoptions.UpdateAdoption(ctx, second.Lease()); !apierrors.IsNotFound(err) && !apierrors.IsConflict(err) {
		s.t.Errorf("an update of a deleted record gives %v, want NotFound or Conflict", err)
	}
}
