//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/status"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// runReport runs status or trace on a node, and returns the output. It ignores the exit status, which follows from the
// output.
func (w *world) runReport(node int, args ...string) string {
	out, _ := w.Lab.Nodes[node].Command(w.t.Context(), w.plainProduct(), args...).CombinedOutput()
	return unwrapped(string(out))
}

var wrappedLine = regexp.MustCompile(`\n( {14}| {32})(\S)`)

// unwrapped joins the lines that trace has wrapped, so that a test can look for a phrase.
func unwrapped(report string) string { return wrappedLine.ReplaceAllString(report, " $2") }

// waitForReport waits until the output of status or trace has all texts, and returns it.
func (w *world) waitForReport(node int, args []string, texts ...string) (out string) {
	w.t.Helper()
	w.eventually(func() string {
		out = w.runReport(node, args...)
		for _, text := range texts {
			if !strings.Contains(out, text) {
				return fmt.Sprintf("%v doesn't say %q:\n%s", args, text, out)
			}
		}
		return ""
	})
	return out
}

// traceArgs returns the arguments to trace a pod. controller counts the controller's restarts.
func (w *world) traceArgs(pod *corev1.Pod, controller int) []string {
	return w.traceArgsOn(w.nodeOf(pod), pod.Name, controller)
}

// traceArgsOn is traceArgs for a pod of the namespace default on a node, followed by further arguments.
func (w *world) traceArgsOn(node int, pod string, controller int, more ...string) []string {
	args := []string{"trace", "pod", "default/" + pod, w.sourceFlag, "--controller-socket", w.controllerSockets(controller, node)}
	if w.controlPlane != nil {
		// No kubelet runs that could reach the daemon in a pod.
		args = append(args, "--node-socket", w.CNISocket(node))
	}
	return append(args, more...)
}

// controllerSockets returns the sockets of a controller in all zones, that of a node first.
func (w *world) controllerSockets(controller, node int) string {
	sockets := []string{w.ControllerSocketFor(controller, node)}
	for other := range w.Lab.Nodes {
		if socket := w.ControllerSocketFor(controller, other); !slices.Contains(sockets, socket) {
			sockets = append(sockets, socket)
		}
	}
	return strings.Join(sockets, ",")
}

// watchTrace runs trace --watch until the test ends.
func (w *world) watchTrace(pod *corev1.Pod) (waitForOutput func(text string)) {
	output, err := os.Create(filepath.Join(w.t.TempDir(), "output"))
	w.must(err)
	defer output.Close()
	watch := w.Lab.Nodes[0].Command(w.t.Context(), w.plainProduct(), append(w.traceArgs(pod, 0), "--watch")...)
	watch.Stdout = output
	watch.Stderr = output
	w.must(watch.Start())
	w.t.Cleanup(func() { _ = watch.Wait() })
	return func(text string) {
		w.t.Helper()
		poll.Eventually(w.t, func() error {
			printed, err := os.ReadFile(output.Name())
			if err == nil && !strings.Contains(unwrapped(string(printed)), text) {
				return fmt.Errorf("trace --watch doesn't say %q:\n%s", text, printed)
			}
			return err
		})
	}
}

// assertPortNeedsController pauses the controller, which then can't restore the port security that a pod on the first node loses.
func (w *world) assertPortNeedsController(controller int, pod string) {
	port := podnet.PortName("default/lan", "default", pod)
	toGateway := []string{"trace", pod, "--to", w.Lab.Phys.Gateway.String(), w.sourceFlag}
	waitForPort := func(want string) {
		w.eventually(func() string {
			if got := w.statusByPod(0)[pod]; got.PortSecurity != want || want == status.SecurityUnknown && got.Reachability == status.Reachable {
				return fmt.Sprintf("status has %+v, want the port %s", got, want)
			}
			return ""
		})
	}
	waitForPort(status.SecurityAddress)
	w.must(w.SignalController(controller, syscall.SIGSTOP))
	w.nbctl("lsp-set-port-security", port)
	waitForPort(status.SecurityUnknown)
	w.waitForReport(0, toGateway, "it is unknown whether policies allow this connection")
	w.must(w.SignalController(controller, syscall.SIGCONT))
	waitForPort(status.SecurityAddress)
	w.waitForReport(0, toGateway, "policies allow this connection; no packet was sent")
}
