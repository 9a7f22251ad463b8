// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/healthrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/healthview"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/kubeuser"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestDaemonHealth(t *testing.T) {
	// A pod is "ROLE NODE STATE".
	podOf := func(text string) *corev1.Pod {
		words := strings.Fields(text)
		pod := &corev1.Pod{Spec: corev1.PodSpec{NodeName: words[1]}}
		pod.Labels = map[string]string{kubeuser.AppLabel: kubeuser.ControllerApp}
		switch words[0] {
		case "node":
			pod.Labels[kubeuser.AppLabel] = kubeuser.NodeApp
		case "interconnect-node":
			pod.Labels[kubeuser.AppLabel] = kubeuser.NodeApp
			pod.Spec.Containers = []corev1.Container{{Env: []corev1.EnvVar{{Name: installation.FormVariable, Value: string(installation.Interconnect)}}}}
		case "zone":
			pod.OwnerReferences = []metav1.OwnerReference{{Kind: "DaemonSet", Controller: new(true)}}
		}
		switch words[2] {
		case "ready":
			pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
		case "failing":
			pod.Status.ContainerStatuses = []corev1.ContainerStatus{{State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}}}
		}
		return pod
	}
	for _, test := range []struct {
		pods     string
		deployed bool
		want     string
	}{
		{"node a ready, central b ready, central c pending", false, ""},
		{"node a ready", false, ""},
		{"node a ready", true, podevent.ControllerNotReady},
		{"node b ready, central b ready", false, podevent.NodeDaemonNotReady},
		{"node a failing, central b ready", false, podevent.NodeDaemonNotReady},
		{"node a ready, central a ready, central b failing", false, podevent.ControllerNotReady},
		{"node a ready, central b pending", false, podevent.ControllerNotReady},
		{"node a ready, zone a ready, zone b failing", false, ""},
		{"node a ready, zone b ready", false, podevent.ControllerNotReady},
		{"interconnect-node a ready", false, podevent.ControllerNotReady},
	} {
		h := newHealth()
		h.IsDeployed = test.deployed
		for text := range strings.SplitSeq(test.pods, ",") {
			h.add(podOf(text))
		}
		got := ""
		for _, p := range assess.OfRelatedObjects(&corev1.Pod{Spec: corev1.PodSpec{NodeName: "a"}}, "default/lan", assess.RelatedObjects{Daemons: &h.Daemons}, nil) {
			got += p.Reason
			if strings.Contains(test.pods, "zone") && !strings.Contains(p.Message(), "zone a") {
				t.Errorf("%s: the message %q doesn't name the zone", test.pods, p.Message())
			}
		}
		if got != test.want {
			t.Errorf("%s: problems of node a = %q, want %q", test.pods, got, test.want)
		}
	}
}

func TestAwaitHealth(t *testing.T) {
	for healthyAfter, want := range map[time.Duration]healthrules.HealthState{20 * time.Second: healthrules.Healthy, time.Hour: healthrules.NotReady} {
		synctest.Test(t, func(t *testing.T) {
			const timeout = 59500 * time.Millisecond // It ends during a check.
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			var said strings.Builder
			p := startProgress(&said)
			began := time.Now()
			waiting := healthview.Result{Health: healthrules.Health{State: healthrules.NotReady, Pending: []string{"a rollout"}}}
			got := awaitHealth(ctx, waiting, p, func() healthview.Result {
				if backoff.Sleep(ctx, time.Second) != nil {
					return healthview.Result{Health: healthrules.Health{State: healthrules.HealthUnknown}}
				}
				if time.Since(began) >= healthyAfter {
					return healthview.Result{Health: healthrules.Health{State: healthrules.Healthy}}
				}
				return waiting
			})
			p.stop()
			if got.State != want || time.Since(began) != min(healthyAfter, timeout) || strings.Count(said.String(), "a rollout\n") != 1 {
				t.Errorf("got %s after %v, want %s; the progress was %q", got.State, time.Since(began), want, said.String())
			}
		})
	}
}

func TestImageVersion(t *testing.T) {
	for image, want := range map[string]string{
		"host:5000/a/b:v1": "v1", "host:5000/b": "latest", "b:v1@sha256:00": "v1", "b@sha256:0123456789abcdef": "sha256:0123456789ab",
	} {
		if got := imageVersion(image); got != want {
			t.Errorf("imageVersion(%q) = %q, want %q", image, got, want)
		}
	}
}

func TestHealthSaysThatNothingIsInstalled(t *testing.T) {
	wantSaid(t, "health"+serveObjects(t), "the state is unknown: "+healthview.NotInstalled)
	forbidden := serveHandler(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) })
	wantSaid(t, "health"+forbidden, "the state is unknown: not everything could be read")
}

func TestHealthTakesReachabilityFromGuestsPod(t *testing.T) {
	launcher := func(name, labels, verdict string) string {
		entry := fmt.Sprintf(`{"default/lan": {"ip_addresses": ["10.0.0.2/24"], "mac_address": "02:00:00:00:00:01", "ipam_mode": "dhcp",
			"dhcp": {"state": "bound", "reachability": {"verdict": %q}}}}`, verdict)
		return fmt.Sprintf(`{apiVersion: v1, kind: Pod, spec: {nodeName: %[1]s}, metadata: {namespace: default, name: %[1]s, uid: %[1]s,
			labels: {vm.kubevirt.io/name: db, %s}, annotations: {%s: %q}}}`, name, labels, podnet.Annotation, entry)
	}
	const target = "kubevirt.io/migrationJobUID: job"
	for _, test := range []struct {
		name, sourceVerdict, targetLabels string
		want                              int
	}{
		{"the source reaches the site", "reachable", target, 0},
		{"the source is not measured", "unknown", target, 1},
		{"the guest has arrived", "reachable", target + ", kubevirt.io/nodeName: target", 1},
	} {
		flags := serveObjects(t, launcher("source", "", test.sourceVerdict), launcher("target", test.targetLabels, "unknown"))
		out, err := printed(t, func() error { return Run(t.Context(), Program, strings.Fields("health -o yaml"+flags)) })
		if want := fmt.Sprintf("unmeasured: %d\n", test.want); !strings.Contains(out, want) {
			t.Errorf("%s: the output lacks %q: %v\n%s", test.name, want, err, out)
		}
	}
}

func TestFewDaemonsAreAsked(t *testing.T) {
	var all []runningDaemon
	for i := range 500 {
		all = append(all, runningDaemon{pod: strconv.Itoa(i), role: "node"})
	}
	if got := chooseDaemons(all, nil, depth{isForHealth: true}.sample(), nil); len(got) != maxSuspects {
		t.Errorf("%d healthy daemons are asked", len(got))
	}
	if got := chooseDaemons(all, map[string]bool{"300": true}, 0, nil); len(got) != 1 || got[0].pod != "300" {
		t.Errorf("got %v, want the pod whose probe has failed", got)
	}
	for i := 100; i < len(all); i++ {
		all[i].isFailing = true
	}
	if got := chooseDaemons(all, nil, 2, nil); len(got) != maxSuspects || !got[0].isFailing {
		t.Errorf("got %v, want %d unready pods", got, maxSuspects)
	}
	for i := range all {
		all[i] = runningDaemon{pod: all[i].pod, node: all[i].pod, role: "controller"}
	}
	if got := chooseDaemons(all, nil, 0, []string{"300"}); len(got) != maxSuspects || got[0].node != "300" {
		t.Errorf("got %v, want %d controllers, beginning with that of the zone 300", got, maxSuspects)
	}
}

func TestControllerWithAnotherSocketIsRecognized(t *testing.T) {
	for args, want := range map[string]bool{"controller": false, "controller --socket=": true, "controller --socket /run/other.sock": true} {
		pod := &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "controller", Args: strings.Fields(args)}}}}
		if got := runningDaemonOf(pod, false).hasOwnSocket; got != want {
			t.Errorf("%s: got %v, want %v", args, got, want)
		}
	}
}
