// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package diag

import (
	"context"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/auditrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
)

// describeAudited returns the ports that have open findings of audit mode. It asks who has the addresses in these, as far as
// the time allows. These questions can be hundreds, so they give way to the detection of outages.
func (c *Collector) describeAudited(ctx context.Context, q evidence.AuditQuestion) []evidence.AuditedPort {
	ctx, cancel := context.WithTimeout(framebudget.Background(ctx), auditrules.AuditAnswerTime)
	defer cancel()
	ports := []evidence.AuditedPort{}
	for _, a := range c.attachments.All() {
		if !a.IsLive() || !a.IsAudited() || !q.Concerns(a.Namespace, a.Pod) {
			continue
		}
		findings := c.drops.WouldDrop(a)
		if len(findings) == 0 {
			continue
		}
		port := c.drops.DescribeAudited(a)
		port.Holders = c.findHolders(ctx, a, auditrules.AuditedAddresses(port, findings))
		ports = append(ports, port)
	}
	return ports
}
