// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/google/nftables/expr"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	// dropCountInterval is the time between two readings of the rules' counters.
	dropCountInterval = 30 * time.Second
	// dropEventInterval is the minimum time between two Events about an attachment. Guard.Ensure resets the counters
	// more often than that, so no message is reported twice.
	dropEventInterval = 10 * time.Minute
)

// countForReport returns the nftables expression that has ReportDrops report a frame. No other rule has a counter.
func countForReport() []expr.Any { return []expr.Any{&expr.Counter{}} }

// reportedDrop returns a rule that drops and reports the DHCP messages for which all matches hold.
func reportedDrop(matches ...[]expr.Any) []expr.Any {
	return rule(expr.VerdictDrop, slices.Concat(matches...), countForReport())
}

// ReportDrops records an Event on each pod whose DHCP messages are dropped for lack of a role, until ctx ends.
func (g *Guard) ReportDrops(ctx context.Context, attachments *state.Store, pods *podapi.Writer) error {
	reported := map[string]time.Time{}
	for {
		if err := backoff.Sleep(ctx, dropCountInterval); err != nil {
			return err
		}
		maps.DeleteFunc(reported, func(_ string, at time.Time) bool { return time.Since(at) > dropEventInterval })
		for _, a := range g.takeDrops(attachments.All()) {
			if _, isRecent := reported[a.Key()]; isRecent {
				continue
			}
			reported[a.Key()] = time.Now()
			recording, cancel := context.WithTimeout(ctx, state.WorkTimeout)
			pods.Event(recording, a, corev1.EventTypeWarning, podevent.DHCPMessageDropped, fmt.Sprintf(
				"network %s: DHCP messages from interface %s are dropped, because they are not a client's requests for its own MAC address; "+
					"to serve and relay DHCP, %s",
				a.Network, a.IfName, selection.RoleAdvice(a.Network, a.Namespace, podnet.RoleDHCPServer, podnet.RoleDHCPRelay)))
			cancel()
		}
	}
}

// takeDrops returns those of the attachments whose counters are above zero, or have been since the last call.
func (g *Guard) takeDrops(all map[string]state.Attachment) (dropping []state.Attachment) {
	for _, a := range all {
		netns, err := OpenNetns(a.Netns)
		if err != nil {
			continue // the pod is gone, or the daemon reports that it can't see it
		}
		g.noteDrops(a, netns)
		_ = netns.Close() // it was only read
	}
	for key := range g.dropped.Range {
		g.dropped.Delete(key)
		if a, ok := all[key.(string)]; ok {
			dropping = append(dropping, a)
		}
	}
	return dropping
}

// noteDrops reads the counters at both ends of an attachment's interface. What the pod's end drops never reaches the node's.
func (g *Guard) noteDrops(a state.Attachment, netns *Netns) {
	if a.State != state.Live || a.AllowsDHCPServer() {
		return
	}
	hasCountedInPod := func(chain string) bool { return hasCounted(netns, chain) }
	if hasCounted(nil, a.HostIfName) || slices.ContainsFunc(podEndNames(a), hasCountedInPod) {
		g.dropped.Store(a.Key(), true)
	}
}
