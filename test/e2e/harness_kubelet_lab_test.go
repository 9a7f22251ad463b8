//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/remotecommand"
	"k8s.io/streaming/pkg/httpstream"
	"k8s.io/streaming/pkg/httpstream/spdy"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// serveExec stands in for a node's kubelet when a command asks the daemons through the API server.
func (w kubeWorld) serveExec(node int) {
	sockets := map[string]string{"node": w.CNISocket(node), "controller": w.ControllerSocketFor(w.LastController(), node)}
	mux := http.NewServeMux()
	mux.HandleFunc("/exec/"+site.Namespace+"/{pod}/", func(response http.ResponseWriter, request *http.Request) {
		daemon, _, _ := strings.Cut(request.PathValue("pod"), "-")
		execHandler(w.binary("ovn-dhcp-ipam"), sockets[daemon])(response, request)
	})
	w.serveAsKubelet(node, mux)
}

// serveAsKubelet makes the API server send its requests for a node's kubelet to a handler.
func (w kubeWorld) serveAsKubelet(node int, handler http.Handler) {
	name := w.Lab.Nodes[node].Name
	server := httptest.NewTLSServer(handler)
	w.t.Cleanup(server.Close)
	address := server.Listener.Addr().(*net.TCPAddr)
	patch := fmt.Appendf(nil, `{"status": {"addresses": [{"type": "Hostname", "address": "%s"}], "daemonEndpoints": {"kubeletEndpoint": {"Port": %d}}}}`,
		address.IP, address.Port)
	_, err := w.api.Client.CoreV1().Nodes().PatchStatus(w.t.Context(), name, patch)
	w.must(err)
}

// execHandler runs the product's command with a daemon's socket.
func execHandler(binary, socket string) http.HandlerFunc {
	return func(response http.ResponseWriter, request *http.Request) {
		if _, err := httpstream.Handshake(request, response, []string{remotecommand.StreamProtocolV4Name}); err != nil {
			return
		}
		opened := make(chan httpstream.Stream, 3)
		conn := spdy.NewResponseUpgrader().UpgradeResponse(response, request, func(s httpstream.Stream, _ <-chan struct{}) error {
			opened <- s
			return nil
		})
		if conn == nil {
			return
		}
		defer conn.Close()
		streams := map[string]httpstream.Stream{}
		for len(streams) < cap(opened) {
			select {
			case s := <-opened:
				streams[s.Headers().Get(corev1.StreamType)] = s
			case <-conn.CloseChan():
				return
			}
		}
		cmd := exec.CommandContext(request.Context(), binary, append(request.URL.Query()["command"][1:], "--socket", socket)...)
		cmd.Stdout = streams[corev1.StreamTypeStdout]
		cmd.Stderr = streams[corev1.StreamTypeStderr]
		result := metav1.StatusSuccess
		if cmd.Run() != nil {
			result = metav1.StatusFailure
		}
		fmt.Fprintf(streams[corev1.StreamTypeError], `{"status": %q}`, result)
	}
}

// keepProbing probes a daemon as a kubelet does with the shipped manifests, and writes its pod's status if the API lets it.
func (w kubeWorld) keepProbing(pod, address string) {
	const (
		period           = 5 * time.Second
		failureThreshold = 3
	)
	ctx := w.t.Context()
	var probing sync.WaitGroup
	w.t.Cleanup(probing.Wait)
	probing.Go(func() {
		for failures, livenessFailures := 0, 0; backoff.Sleep(ctx, period) == nil; {
			livenessFailures++
			if answersOK(ctx, address, "/livez") || ctx.Err() != nil {
				livenessFailures = 0
			}
			if livenessFailures == failureThreshold && !w.stopsDaemons { // A single probe can meet a daemon that the test is restarting.
				w.t.Errorf("%s has failed its liveness probe", pod)
			}
			failures++
			if answersOK(ctx, address, "/readyz") {
				failures = 0
			}
			if failures == 1 {
				_, _ = w.api.Client.CoreV1().Events(site.Namespace).Create(ctx, probeEvent(pod), metav1.CreateOptions{})
			}
			ready := corev1.ConditionTrue
			if failures >= failureThreshold {
				ready = corev1.ConditionFalse
			}
			patch := fmt.Appendf(nil, `{"status": {"conditions": [{"type": "Ready", "status": %q}], "containerStatuses": [{"name": "c", "ready": %t, "state": {"running": {}}}]}}`,
				ready, ready == corev1.ConditionTrue)
			_, _ = w.api.Client.CoreV1().Pods(site.Namespace).Patch(ctx, pod, types.MergePatchType, patch, metav1.PatchOptions{}, "status")
		}
	})
}

func probeEvent(pod string) *corev1.Event {
	return &corev1.Event{
		ObjectMeta:     metav1.ObjectMeta{GenerateName: pod + "-"},
		InvolvedObject: corev1.ObjectReference{Kind: "Pod", Namespace: site.Namespace, Name: pod},
		Source:         corev1.EventSource{Component: "kubelet"},
		Type:           corev1.EventTypeWarning,
		Reason:         "Unhealthy",
		LastTimestamp:  metav1.Now(),
	}
}

func answersOK(ctx context.Context, address, path string) bool {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+path, nil)
	if err != nil {
		return false
	}
	client := http.Client{Timeout: time.Minute}
	response, err := client.Do(request)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	return response.StatusCode == http.StatusOK
}
