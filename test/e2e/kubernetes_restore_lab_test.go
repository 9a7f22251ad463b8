//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"errors"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// relistTimeout allows for three of client-go's pauses after an outage, which take up to a minute each.
const relistTimeout = 3*time.Minute + waitTimeout

// TestEtcdRestored takes etcd 1,500 revisions back under running daemons. Both must see the pods as they are then.
func TestEtcdRestored(t *testing.T) {
	t.Parallel()
	w := newKubeWorld(t, site.Options{})
	kept := w.attachMember("default", "kept", 0, nil)
	w.must(w.api.BackUpEtcd())
	w.must(w.api.AdvanceRevision(t.Context(), 1500))
	w.attachMember("default", "lost", 0, nil)
	w.restoreEtcd()

	restored := time.Now()
	poll.Within(t, relistTimeout, poll.True("the controller to remove the port of the pod that the backup lacks", func() bool {
		return !strings.Contains(w.nbctl("lsp-list", "lan_ovn_localnet_switch"), "default_lost")
	}))
	t.Logf("the controller has followed after %v", time.Since(restored).Round(time.Second))
	w.attachMember("default", "new", 0, nil)

	w.must(w.ChangePod("default", "kept", func(pod *corev1.Pod) { delete(pod.Annotations, w.Annotation()) }))
	poll.Within(t, relistTimeout, poll.True("the node daemon to restore a removed entry", func() bool {
		_, ok := w.entry(kept.pod, "default/lan")
		return ok
	}))
}

// restoreEtcd restores etcd once both daemons have found the API server unreachable. They are frozen until it is ready
// again, because the errors of a server that is starting would make them list again by chance.
func (w kubeWorld) restoreEtcd() {
	w.t.Helper()
	w.must(w.api.KillAPIServer())
	for _, pods := range []string{`/api/v1/pods\?(allowWatchBookmarks=true&)?resourceVersion`, `/api/v1/pods\?.*nodeName`} {
		refused := regexp.MustCompile(pods + ".*connection refused")
		poll.Eventually(w.t, poll.True("a daemon to log "+refused.String(), func() bool { return refused.MatchString(w.Logs()) }))
	}
	w.must(w.SignalController(0, syscall.SIGSTOP))
	w.must(w.SignalNode(0, syscall.SIGSTOP))
	time.Sleep(5 * time.Second) // The daemons take a shorter outage for the restart of one of several API servers.
	err := w.api.RestoreEtcd(w.t.Context())
	w.must(errors.Join(err, w.SignalController(0, syscall.SIGCONT), w.SignalNode(0, syscall.SIGCONT)))
}
