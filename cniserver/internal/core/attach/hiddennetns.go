// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/containernetworking/plugins/pkg/ns"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// A network namespace is hidden if its pod runs, but the daemon's container doesn't mount its directory. The daemon can't
// renew that pod's lease. It is then not ready, so that a rollout stops before it reaches the other nodes.
//
// Only the attachments of an earlier daemon can be affected, because an ADD fails for a hidden namespace.

// FindHiddenNetns notes the attachments with a hidden network namespace. The daemon calls it once, before it serves calls.
func (s *Attacher) FindHiddenNetns() {
	var hidden []state.Attachment
	isMounted := map[string]bool{}
	s.attachments.Survey(func(a state.Attachment) {
		if ns.IsNSorErr(a.Netns) == nil {
			isMounted[filepath.Dir(a.Netns)] = true
		}
		if s.runsWithoutNetns(a.Key()) {
			hidden = append(hidden, a)
		}
	})
	// In a directory that shows other namespaces, the runtime has removed the path, and a process keeps the namespace alive.
	s.hiddenNetns = slices.DeleteFunc(hidden, func(a state.Attachment) bool { return isMounted[filepath.Dir(a.Netns)] })
}

// runsWithoutNetns reports whether an attachment still exists, although there is no network namespace at its path.
func (s *Attacher) runsWithoutNetns(key string) bool {
	a, ok := s.attachments.Get(key)
	return ok && podif.IsNetnsGone(ns.IsNSorErr(a.Netns)) && !s.retries.needsUndo(a)
}

// CheckNetnsVisible returns an error while a network namespace is hidden.
func (s *Attacher) CheckNetnsVisible() error {
	for _, a := range s.hiddenNetns {
		if s.runsWithoutNetns(a.Key()) {
			return hiddenNetnsError(a)
		}
	}
	return nil
}

// ReportHiddenNetns logs each hidden network namespace, and records an Event on its pod.
func (s *Attacher) ReportHiddenNetns(ctx context.Context) {
	for _, a := range s.hiddenNetns {
		err := hiddenNetnsError(a)
		s.log.Error("not ready", "err", err)
		recording, cancel := context.WithTimeout(ctx, state.WorkTimeout)
		s.pods.Event(recording, a, corev1.EventTypeWarning, podevent.NetworkNamespaceNotMounted, err.Error())
		cancel()
	}
}

func hiddenNetnsError(a state.Attachment) error {
	return fmt.Errorf("the node daemon can't see the network namespace of pod %s/%s, and so can't maintain its addresses: "+
		"set the chart value paths.netns=%s, or mount that directory with mountPropagation HostToContainer", a.Namespace, a.Pod, filepath.Dir(a.Netns))
}
