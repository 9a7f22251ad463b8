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

// replaceDaemons restarts the nodes' daemons, one by one and slowly.
func replaceDaemons(nodes ...*simNode) {
	for _, n := range nodes {
		n.restart()
		time.Sleep(5 * time.Minute)
	}
}

// putTestsOnNode leaves a stopped daemon's objects as v0.7.0 has them: its tests and their labels on the Node, and no Lease.
func (n *simNode) putTestsOnNode() {
	n.stop()
	reports := noderesource.Restore(n.object(), n.lease())
	n.edit(func(node *corev1.Node) {
		node.Labels = reports.Labels()
		node.Annotations[noderesource.Annotation] = reports.Format()
	})
	n.cluster.api.locked(func() { delete(n.cluster.api.leases, noderesource.LeasePrefix+n.name) })
}

func TestUpgradeWithdrawsNothing(t *testing.T) {
	for _, isSiteDown := range []bool{false, true} {
		simulate(t, 3, func(c *simCluster) {
			a, b := c.healthyPair()
			far := c.join("far")
			far.moveToOtherRack(c.NewAddr())
			far.await(offered, time.Minute+2*toOfferAgain)
			c.api.takeUsage()
			for _, n := range []*simNode{a, far, b} {
				n.putTestsOnNode()
			}
			if len(a.object().Labels) == 0 {
				t.Fatal("the Node has no labels before the upgrade")
			}
			c.setSiteDown(isSiteDown)
			replaceDaemons(a, far, b)
			c.setSiteDown(false)
			time.Sleep(5 * time.Minute)
			if labels := a.object().Labels; len(labels) > 0 {
				t.Errorf("the Node has the labels %v", labels)
			}
			c.checkNeverWithheld()
		})
	}
}

func TestCutOffOutlastsUpgrade(t *testing.T) {
	simulate(t, 3, func(c *simCluster) {
		a, b := c.healthyPair()
		b.cut()
		before := b.await(noderesource.CutOff, toWithhold)
		a.putTestsOnNode()
		b.putTestsOnNode()
		replaceDaemons(b, a)
		if got := b.await(noderesource.CutOff, 0); !got.Since.Equal(before.Since) {
			t.Errorf("the report has changed from %+v to %+v", before, got)
		}
	})
}

func TestForbiddenLeasesStopOnlyTheComparison(t *testing.T) {
	simulate(t, 1, func(c *simCluster) {
		c.api.leaseError = errNoRight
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
