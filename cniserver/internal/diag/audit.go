// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package diag

import (
	"context"
	"net/netip"
	"slices"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/assess/auditrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/assess/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/panics"
)

// describeAudited returns the ports that have open findings of audit mode. It asks who has the addresses in these, as far as
// the time allows, and for no more addresses at once than a trace does.
func (c *Collector) describeAudited(ctx context.Context, q evidence.AuditQuestion) []evidence.AuditedPort {
	ctx, cancel := context.WithTimeout(ctx, auditrules.AuditAnswerTime)
	defer cancel()
	ports := []evidence.AuditedPort{}
	turns := semaphore.NewWeighted(maxHolders)
	var mu sync.Mutex
	var all panics.Group
	for _, a := range c.attachments.All() {
		if !a.IsLive() || !a.IsAudited() || !q.Concerns(a.Namespace, a.Pod) {
			continue
		}
		findings := c.drops.WouldDrop(a)
		if len(findings) == 0 {
			continue
		}
		all.Go(func() {
			port := c.drops.DescribeAudited(a)
			addrs := slices.Compact(slices.SortedFunc(slices.Values(auditrules.AuditedAddresses(port, findings)), netip.Addr.Compare))
			weight := int64(min(len(addrs), maxHolders))
			if turns.Acquire(ctx, weight) == nil {
				defer turns.Release(weight)
				port.Holders = c.findHolders(ctx, a, addrs)
			}
			mu.Lock()
			defer mu.Unlock()
			ports = append(ports, port)
		})
	}
	all.Wait()
	return ports
}
