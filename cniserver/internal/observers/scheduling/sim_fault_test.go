// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package scheduling

import (
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
)

// These deadlines are from this package's README.md.
const toWithholdUnready, toOfferWhenReady = 40 * time.Second, 30 * time.Second

func TestNodeThatCannotAttachPodsWithholds(t *testing.T) {
	simulate(t, 2, func(c *simCluster) {
		a, b := c.healthyPair()
		b.setFault(time.Now())
		time.Sleep(settleTime - time.Second)
		b.setFault(time.Time{})
		time.Sleep(time.Minute)
		c.checkNoWrites()

		b.setFault(time.Now())
		b.await(noderesource.DaemonNotReady, toWithholdUnready)
		c.api.takeUsage()
		for range 5 { // Neither a brief repair nor a new daemon with the same fault may offer the resource.
			b.setFault(time.Time{})
			time.Sleep(4 * time.Second)
			b.setFault(time.Now())
			time.Sleep(20 * time.Second)
		}
		b.restart()
		b.setFault(time.Now())
		time.Sleep(10 * time.Minute)
		c.checkNoWrites()
		a.await(offered, 0)
		b.setFault(time.Time{})
		b.await(offered, toOfferWhenReady)
	})
}

func TestNewNodeWithFaultNeverOffers(t *testing.T) {
	simulate(t, 1, func(c *simCluster) {
		a := c.join("a")
		a.setFault(time.Now())
		a.await(noderesource.DaemonNotReady, toWithholdUnready)
		if written := c.api.takeUsage().written; len(written) != 1 {
			t.Errorf("the Node was written %d times, want once", len(written))
		}
	})
}

func TestUnreadyReferenceNodeStillCounts(t *testing.T) {
	simulate(t, 2, func(c *simCluster) {
		a, b := c.healthyPair()
		b.cut()
		b.await(noderesource.CutOff, toWithhold)
		a.setFault(time.Now())
		b.setFault(time.Now())
		a.await(noderesource.DaemonNotReady, toWithholdUnready)
		c.api.takeUsage()
		time.Sleep(10 * time.Minute)
		c.checkNoWrites()
		b.await(noderesource.CutOff, 0)
	})
}
