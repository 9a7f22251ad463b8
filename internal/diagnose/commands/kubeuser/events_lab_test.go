// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package kubeuser

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	kubesource "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

func TestMain(m *testing.M) { lab.Main(m) }

// TestVirtualMachineEvents checks that an Event on the pod of a virtual machine also appears on KubeVirt's object,
// whichever daemon makes it, and that a user sees a problem until the controller says that it is over.
func TestVirtualMachineEvents(t *testing.T) {
	cluster := kube.New(t, kube.Options{})
	config, err := cluster.Kubeconfig("admin", "system:masters")
	if err != nil {
		t.Fatal(err)
	}
	client, err := kubesource.New(kubesource.Config{Kubeconfig: config, Component: "ovn-dhcp-ipam-node", Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	user, err := NewUser(config, "")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	if err := cluster.InstallCRDs(ctx); err != nil {
		t.Fatal(err)
	}
	isController := true
	pod, err := cluster.Client.CoreV1().Pods("default").Create(ctx, &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: "virt-launcher-db-x2x9k", OwnerReferences: []metav1.OwnerReference{
			{APIVersion: "kubevirt.io/v1", Kind: "VirtualMachineInstance", Name: "db", UID: "vmi", Controller: &isController},
		}},
		Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "c", Image: "none"}}},
	}, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if err := client.Event(ctx, pod.Namespace, pod.Name, podnet.UID(pod), corev1.EventTypeWarning, "FromNode", "a message"); err != nil {
		t.Fatal(err)
	}
	source, synced, done := client.NewSource(""), make(chan struct{}), make(chan error, 1)
	go func() { done <- source.Run(ctx, func(string, string, string) {}, func() { close(synced) }) }()
	defer func() { cancel(); <-done }()
	select {
	case <-synced:
	case <-ctx.Done():
		t.Fatal("the source has not begun")
	}
	report := func(problems map[string]string) {
		t.Helper()
		if err := source.Report(ctx, "Pod", pod.Namespace, pod.Name, problems); err != nil {
			t.Fatal(err)
		}
	}
	problem := map[string]string{"FromController": "a message"}
	report(problem)
	for _, uid := range []string{string(pod.UID), "vmi"} {
		for _, reason := range []string{"FromNode", "FromController"} {
			err := poll.Wait(ctx, func() error {
				events, err := cluster.Client.CoreV1().Events("default").List(ctx, metav1.ListOptions{FieldSelector: "involvedObject.uid=" + uid + ",reason=" + reason})
				if err == nil && len(events.Items) != 1 {
					err = fmt.Errorf("%d Events %s on %s, want 1", len(events.Items), reason, uid)
				}
				return err
			})
			if err != nil {
				t.Error(err)
			}
		}
	}
	for _, step := range []struct {
		problems map[string]string
		want     string
	}{{nil, "FromNode"}, {problem, "FromController FromNode"}, {nil, "FromNode"}} {
		report(step.problems)
		err := poll.Wait(ctx, func() error {
			var seen []string
			err := user.EachWarning(ctx, pod.Namespace, pod.Name, func(e *corev1.Event) { seen = append(seen, e.Reason) })
			slices.Sort(seen)
			if got := strings.Join(seen, " "); err == nil && got != step.want {
				err = fmt.Errorf("the user sees %q, want %q", got, step.want)
			}
			return err
		})
		if err != nil {
			t.Errorf("the controller reports %v: %v", step.problems, err)
		}
	}

	// A pod that is made again with the same problem gets an Event of its own.
	report(problem)
	awaitPod := func(uid types.UID) {
		t.Helper()
		if err := poll.Wait(ctx, func() error {
			now := source.Pod(pod.Namespace, pod.Name)
			if (now == nil) != (uid == "") || now != nil && now.UID != uid {
				return fmt.Errorf("pod %v, want UID %q", now, uid)
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
	pods := cluster.Client.CoreV1().Pods(pod.Namespace)
	if err := pods.Delete(ctx, pod.Name, metav1.DeleteOptions{GracePeriodSeconds: new(int64)}); err != nil {
		t.Fatal(err)
	}
	awaitPod("")
	report(nil)
	pod.ResourceVersion = ""
	if pod, err = pods.Create(ctx, pod, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	awaitPod(pod.UID)
	report(problem)
	if err := poll.Wait(ctx, func() error {
		events, err := cluster.Client.CoreV1().Events("default").List(ctx, metav1.ListOptions{FieldSelector: "reason=FromController,involvedObject.uid=" + string(pod.UID)})
		if err == nil && len(events.Items) != 1 {
			err = fmt.Errorf("%d Events", len(events.Items))
		}
		return err
	}); err != nil {
		t.Errorf("the pod that was made again: %v", err)
	}
}
