// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package bundle

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/daemondump"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/kubeuser"
)

func daemonPod(app, owner, node string, args ...string) *corev1.Pod {
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{
			Name:            "pod",
			Labels:          map[string]string{kubeuser.AppLabel: app},
			OwnerReferences: []metav1.OwnerReference{{Kind: owner, Controller: new(true)}},
		},
		Spec: corev1.PodSpec{NodeName: node, Containers: []corev1.Container{{Name: "main", Args: args}, {Name: "proxy", Image: "other"}}},
	}
}

func TestDaemonParts(t *testing.T) {
	crashing := daemonPod(kubeuser.NodeApp, "DaemonSet", "n1")
	crashing.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "proxy"}, {
		Name:                 "main",
		State:                corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{}},
		LastTerminationState: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{}},
	}}
	c := collector{Options: Options{Nodes: []string{"n1", "n9"}}, archive: newArchive(io.Discard)}
	var files []string
	for _, part := range c.daemonParts([]*corev1.Pod{
		crashing, daemonPod(kubeuser.NodeApp, "DaemonSet", "n2"),
		daemonPod(kubeuser.ControllerApp, "DaemonSet", "n1"), daemonPod(kubeuser.ControllerApp, "DaemonSet", "n2"),
		daemonPod(kubeuser.ControllerApp, "ReplicaSet", "n2"), daemonPod(kubeuser.ControllerApp, "ReplicaSet", "n3"),
	}, c.Nodes) {
		files = append(files, part.File)
	}
	slices.Sort(files)
	if want := []string{"logs/n1/pod/main.previous.log", "nodes/n1.txt", "ovn/northbound-n1.txt", "ovn/northbound.txt"}; !slices.Equal(files, want) {
		t.Errorf("got the files %q, want %q", files, want)
	}
	if missing := c.archive.missing; len(missing) != 1 || !strings.HasPrefix(missing[0], "nodes/n9.txt") {
		t.Errorf("missing are %q, want only the unknown node", missing)
	}
}

func TestDumpCommand(t *testing.T) {
	for args, want := range map[string]string{
		"node":                        "ovn-dhcp-ipam dump node",
		"node --plugin-type=ovn-dhcp": "ovn-dhcp-ipam dump node --plugin-type=ovn-dhcp",
		"node --cni-socket /run/a":    "ovn-dhcp-ipam dump node --socket=/run/a",
		"node --dhcp-socket=/run/a":   "ovn-dhcp-ipam dump node",
		"node -plugin-type other":     "ovn-dhcp-ipam dump node --plugin-type=other",
	} {
		pod := daemonPod(kubeuser.NodeApp, "DaemonSet", "n1", strings.Fields(args)...)
		if got := strings.Join(dumpCommand(pod), " "); got != want {
			t.Errorf("for %q: got %q, want %q", args, got, want)
		}
	}
}

// TestSilentNodes checks that three silent nodes among a hundred cost one timeout, and only their own files.
func TestSilentNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var parts []Part
		for i := range 100 {
			parts = append(parts, Part{fmt.Sprint(i), func(ctx context.Context) ([]byte, error) {
				if i%40 == 0 {
					<-ctx.Done()
				}
				return []byte("rules"), ctx.Err()
			}})
		}
		c := collector{Options: Options{Timeout: time.Minute, Progress: func(int, int) {}}, archive: newArchive(io.Discard)}
		began := time.Now()
		c.addAll(t.Context(), parts)
		missing, err := c.archive.close()
		if err != nil || len(missing) != 3 || missing[1] != "40: no complete answer within 1m0s" || time.Since(began) != time.Minute {
			t.Errorf("after %v, missing are %q, with error %v", time.Since(began), missing, err)
		}
	})
}

func TestCutDumpIsNoticed(t *testing.T) {
	dump := []byte("Node: n1\n" + daemondump.LastLine)
	for length := range len(dump) + 1 {
		if err := checkWhole(dump[:length]); (err == nil) != (length == len(dump)) {
			t.Errorf("%q gives the error %v", dump[:length], err)
		}
	}
}
