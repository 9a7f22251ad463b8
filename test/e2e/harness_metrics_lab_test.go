//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"strings"
)

// metricsArgs are the arguments of a node daemon that serves its metrics.
var metricsArgs = []string{"--metrics-bind-address", metricsAddress}

// getFromNodeDaemon gets a path from the metrics server of the first node's daemon.
func (w *world) getFromNodeDaemon(path string) string {
	w.t.Helper()
	return w.runOnNode(0, "busybox", "wget", "-qO-", "http://"+metricsAddress+path)
}

// waitForNonzeroMetrics waits until these metrics of the first node's daemon are above 0.
func (w *world) waitForNonzeroMetrics(names ...string) {
	w.t.Helper()
	w.eventually(func() string {
		metrics := w.getFromNodeDaemon("/metrics")
		for _, name := range names {
			if _, value, ok := strings.Cut(metrics, "\n"+name+" "); !ok || strings.HasPrefix(value, "0\n") {
				return fmt.Sprintf("metric %s has not moved", name)
			}
		}
		return ""
	})
}

// waitForRenewals waits until the first node has renewed further IPv4 leases.
func (w *world) waitForRenewals(further int) {
	w.t.Helper()
	count := func() (renewals int) {
		_, value, _ := strings.Cut(w.getFromNodeDaemon("/metrics"), `ovn_dhcp_ipam_dhcp_renewals_total{family="IPv4",result="prolonged"}`)
		_, _ = fmt.Sscan(value, &renewals) // The metric may be missing before the first renewal.
		return renewals
	}
	want := count() + further
	w.eventually(func() string {
		if got := count(); got < want {
			return fmt.Sprintf("the node has renewed %d times, want %d", got, want)
		}
		return ""
	})
}

// metricsAddress is where the node daemons serve their metrics. Every node has a network namespace of its own.
const metricsAddress = "127.0.0.1:9402"

// waitForReadiness waits until the response of the first node's daemon to a readiness probe contains a text.
func (w *world) waitForReadiness(text string) {
	w.t.Helper()
	probe := "exec 3<>/dev/tcp/" + strings.Replace(metricsAddress, ":", "/", 1) + ` && printf 'GET /readyz HTTP/1.0\r\n\r\n' >&3 && cat <&3`
	w.eventually(func() string {
		response, _ := w.Lab.Nodes[0].Command(w.t.Context(), "bash", "-c", probe).CombinedOutput() // it may not listen yet
		if !strings.Contains(string(response), text) {
			return "the response to the readiness probe lacks " + text + ": " + string(response)
		}
		return ""
	})
}
