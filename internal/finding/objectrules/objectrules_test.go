// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package objectrules

import (
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

func TestOfObject(t *testing.T) {
	for _, c := range []struct {
		kind, reason string
		subject      finding.Kind
		impact       finding.Impact
	}{
		{"MultiNetworkPolicy", podevent.NetworkUnusable, finding.Policy, finding.AtRisk},
		{"NetworkQoS", podevent.InvalidNetworkQoS, finding.Policy, finding.AtRisk},
		{"Namespace", podevent.InvalidACLLogging, finding.Policy, finding.Advice},
		{"NetworkGrant", podevent.InternalError, finding.Grant, finding.AtRisk},
		{"NetworkGrant", podevent.UnknownNamespace, finding.Grant, finding.Advice},
		{"ClusterUserDefinedNetwork", podevent.InvalidGrant, finding.Grant, finding.AtRisk},
		{"NetworkAttachmentDefinition", podevent.WrongPluginType, finding.Network, finding.AtRisk},
		{"NetworkAttachmentDefinition", podevent.UnknownNetworkConfigKey, finding.Network, finding.Advice},
		{"Node", podevent.InternalError, finding.Node, finding.AtRisk},
	} {
		if got := OfObject(evidence.ObjectProblem{Kind: c.kind, Reason: c.reason}); got.Subject.Kind != c.subject || got.Impact != c.impact {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}
