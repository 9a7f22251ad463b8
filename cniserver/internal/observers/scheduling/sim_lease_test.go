// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package scheduling

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/portlimit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
)

// replaceDaemons rolls the nodes back or forward, one by one and slowly.
func replaceDaemons(hasNoLeases bool, nodes ...*simNode) {
	for _, n := range nodes {
		n.hasNoLeases = hasNoLeases
		n.restart()
		time.Sleep(5 * time.Minute)
	}
}

func TestRollbackAndUpgradeWithdrawNothing(t *testing.T) {
	for _, isSiteDown := range []bool{false, true} {
		simulate(t, 3, func(c *simCluster) {
			a, b := c.healthyPair()
			far := c.join("far")
			far.moveToOtherRack(c.NewAddr())
			far.await(offered, time.Minute+2*toOfferAgain)
			c.api.takeUsage()
			for _, hasNoLeases := range []bool{true, false} {
				c.setSiteDown(isSiteDown)
				replaceDaemons(hasNoLeases, a, far, b)
				c.setSiteDown(false)
				time.Sleep(5 * time.Minute)
				if labels := a.object().Labels; (len(labels) > 0) != hasNoLeases {
					t.Errorf("without Leases: %t; the Node has the labels %v", hasNoLeases, labels)
				}
			}
			c.checkNeverWithheld()
		})
	}
}

func TestCutOffOutlastsUpgradeAndRollback(t *testing.T) {
	simulate(t, 3, func(c *simCluster) {
		a, b := c.healthyPair()
		replaceDaemons(true, a, b)
		b.cut()
		before := b.await(noderesource.CutOff, toWithhold)
		replaceDaemons(false, b, a)
		replaceDaemons(true, b, a)
		if got := b.await(noderesource.CutOff, 0); !got.Since.Equal(before.Since) {
			t.Errorf("the report has changed from %+v to %+v", before, got)
		}
	})
}

func TestForbiddenLeasesStopOnlyTheComparison(t *testing.T) {
	simulate(t, 1, func(c *simCluster) {
		c.api.leaseError = errOldRole
		a, b := c.healthyPair()
		b.cut()
		time.Sleep(time.Hour)
		c.checkNoWrites()
		a.setRoom(portlimit.Room{Capacity: 232, IsFull: true})
		a.await(noderesource.Full, 5*time.Second)
		c.api.locked(func() { c.api.leaseError = nil })
		b.await(noderesource.CutOff, 2*retryAfter)
	})
}

func TestLeaseIsRestored(t *testing.T) {
	simulate(t, 1, func(c *simCluster) {
		a, _ := c.healthyPair()
		c.api.locked(func() { clear(c.api.leases) })
		time.Sleep(10 * time.Second)
		if a.lease() == nil {
			t.Fatal("the deleted Lease has not returned")
		}
		a.edit(func(node *corev1.Node) { node.UID = "registered-again" })
		time.Sleep(10 * time.Second)
		if owner := a.lease().OwnerReferences[0]; owner.UID != a.object().UID {
			t.Errorf("the Lease has the owner %+v", owner)
		}
	})
}
