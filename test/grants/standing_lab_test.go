// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package grants

import (
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
)

// TestEditWhileNoControllerRuns has a new zone find an older grant that has been edited to overlap a younger one.
func TestEditWhileNoControllerRuns(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.install(installation.Beside)
	stop := c.start(c.config("z1"))
	c.must(c.Apply(t.Context(), c.grant("a-older")))
	c.must(c.Apply(t.Context(), c.grant("b-younger", wholeRange, "10.1.192.49-10.1.192.60, subnet: 10.1.192.0/24, gateway: 10.1.192.254")))
	c.awaitCondition("a-older", "True")
	c.awaitCondition("b-younger", "True")
	c.await("kubectl get networkgrant a-older -o jsonpath={.status.networkAttachmentDefinition}", "default/lan")
	stop()

	c.must(c.Apply(t.Context(), c.grant("a-older", "192.48", "192.49")))
	c.start(c.config(""))
	c.awaitCondition("a-older", "False ConflictingGrant: as edited in generation 2, it conflicts with NetworkGrant b-younger")
	c.awaitCondition("b-younger", "True")
}
