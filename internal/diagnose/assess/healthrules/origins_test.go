// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthrules

import (
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestLostUplinkExplainsSilentServerOnOtherVLAN(t *testing.T) {
	on := func(physicalNetwork string) nadconfig.Config {
		conf := &podnet.NetConf{}
		conf.PhysicalNetworkName = physicalNetwork
		return nadconfig.Config{Conf: conf}
	}
	troubled := func(nad, node string, kind finding.Kind, reason string, cause finding.Candidate) ListedAttachment {
		f := finding.Finding{Subject: finding.Subject{Kind: kind, Node: node, Network: nad}, Reason: reason, Impact: finding.Outage}
		return ListedAttachment{Workload: nad, NAD: nad, Node: node, Findings: []finding.Finding{finding.WithCauses(f, cause)}}
	}
	for name, test := range map[string]struct {
		cause                 finding.Candidate
		physicalNetwork, node string
		want                  int
	}{
		"the same bridge": {finding.UplinkDown, "physnet", "n1", 1},
		"another bridge":  {finding.UplinkDown, "storage", "n1", 2},
		"another node":    {finding.UplinkDown, "physnet", "n2", 2},
		"only one VLAN":   {finding.SwitchPort, "physnet", "n1", 2},
	} {
		c := Cluster{NADs: map[string]nadconfig.Config{"a/lan": on("physnet"), "a/dmz": on(test.physicalNetwork)}}
		c.Attachments = []ListedAttachment{
			troubled("a/dmz", test.node, finding.Workload, podevent.DHCPServerSilent, finding.ServerDown),
			troubled("a/lan", "n1", finding.Segment, podevent.SiteUnreachable, test.cause),
		}
		got := distinctFaults(c.origins())
		if len(got) != test.want || test.node == "n1" && got[0].Reason != podevent.SiteUnreachable {
			t.Errorf("%s: want %d findings, with the node's own first: %+v", name, test.want, got)
		}
	}
}

func TestRejectedNADIsOneFinding(t *testing.T) {
	conflict := nadFinding("a/lan", podevent.ConflictingNetworkConfig, "ipam.relay.server differs")
	for nad, want := range map[string]int{"a/lan": 1, "a/dmz": 2} {
		rejection := finding.Finding{Subject: finding.Subject{Kind: finding.Workload, Network: nad}, Reason: podevent.NetworkUnusable, Impact: finding.Outage}
		got := withoutRejections([]finding.Finding{conflict, rejection})
		if len(got) != want || got[0].Reason != conflict.Reason || (got[0].Impact == finding.Outage) != (want == 1) {
			t.Errorf("with a pod on %s: want %d findings, got %+v", nad, want, got)
		}
	}
}
