// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestAuditGrantFollowsIsolation(t *testing.T) {
	const sibling = `"ns/net/1":{"mac_address":"0a:00:00:00:01:01","ipam_mode":"dhcp"},`
	withGrants(t, "", func(b *grantBench) {
		for _, step := range []struct {
			name, change string
			untracked    bool
		}{
			{"with one NIC", auditedPod("ns", 1), false},
			{"with two NICs", edited(auditedPod("ns", 1), `"ns/net":`, sibling+`"ns/net":`), true},
			{"under a policy", policyIsolatingGuests, false},
			{"beside a policy", edited(policyIsolatingGuests, "podSelector: {}", "podSelector: {matchLabels: {app: other}}"), true},
		} {
			b.change(step.change)
			grant := audit.Read(b.m.Pod("ns", "p1").Annotations[podnet.Annotation])["ns/net"].Grant
			if !grant.Equal(&audit.Grant{Untracked: step.untracked}) {
				t.Errorf("%s: got the grant %+v", step.name, grant)
			}
			if b.podPorts()[rowgroup.Port("ns/net", "ns", "p1")].Options[nbrows.OptionNoARPResponder] != "true" {
				t.Errorf("%s: OVN answers ARP for the pod", step.name)
			}
		}
	}, fixture.NAD, auditGrant)
}
