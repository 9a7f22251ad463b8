// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netcheck

import (
	"fmt"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
)

// Report is the result of a check. It is the output of -o json.
type Report struct {
	Network         string `json:"network"`
	Source          string `json:"source"`
	Topology        string `json:"topology"`
	PhysicalNetwork string `json:"physicalNetwork"`
	VLAN            int    `json:"vlan"`
	MTU             int    `json:"mtu"`
	// Findings are about the network as a whole.
	Findings []Check      `json:"findings"`
	Nodes    []NodeReport `json:"nodes"`
	// Needs is what the site must provide.
	Needs []string `json:"needs,omitempty"`
	// Assessment is the conclusion from all checks.
	Assessment []finding.Finding `json:"assessment"`

	checked assess.NetworkTrace
	time    time.Time
}

// NodeReport is the row of one node.
type NodeReport struct {
	Node string `json:"node"`
	// Verdict is the worst one of the findings, or assess.Skipped for a node that isn't meant to have the network.
	Verdict assess.Verdict `json:"verdict"`
	// TurnedOff names the observer without which the node was not checked. The verdict is then assess.Unknown.
	TurnedOff observer.Name `json:"turnedOff,omitempty"`
	Findings  []Check       `json:"findings"`
}

// Check is the result of one check.
type Check struct {
	assess.Row
	// Value is what the table shows, such as the bridge or the MTU.
	Value string `json:"value,omitempty"`
}

// Diagnose returns the report on the nodes' answers.
func Diagnose(network *Network, nodes []Node) Report {
	now := time.Now()
	checked := assess.TraceNetwork(now, network, nodes)
	conf := network.Conf
	report := Report{
		Network: conf.Name, Source: network.Source, Topology: conf.Topology, PhysicalNetwork: conf.PhysicalNetworkName, VLAN: conf.VLANID, MTU: conf.MTU,
		Findings: rowsOf(checked.Whole), Nodes: []NodeReport{}, Needs: assess.Needs(network.Evidence), Assessment: checked.Findings(),
		checked: checked, time: now,
	}
	for _, node := range checked.Nodes {
		report.Nodes = append(report.Nodes, NodeReport{node.Name, node.Verdict, node.TurnedOff, rowsOf(node.Checks)})
	}
	return report
}

func rowsOf(checks []assess.NetworkCheck) (rows []Check) {
	for _, c := range checks {
		rows = append(rows, Check{c.Row(), c.Value})
	}
	return rows
}

// Err returns an error if a check has failed, or if no node was checked.
func (r Report) Err() error {
	for _, f := range r.Findings {
		if f.Verdict == assess.Failed {
			return fmt.Errorf("network %s: failed at: %s", r.Network, f.Place)
		}
	}
	counts := r.counts()
	if counts[assess.Failed] > 0 {
		return fmt.Errorf("network %s: failed on %d of %s", r.Network, counts[assess.Failed], plaintext.Count(len(r.Nodes), "node"))
	}
	if counts[assess.Skipped] == len(r.Nodes) {
		return fmt.Errorf("network %s: no node was checked", r.Network)
	}
	if counts[assess.Skipped]+counts[turnedOff] == len(r.Nodes) {
		return fmt.Errorf("network %s: no node was checked, because the observer trace is turned off", r.Network)
	}
	return nil
}

// turnedOff is what the text has in place of the verdict of a node that was not checked for lack of an observer.
const turnedOff assess.Verdict = "turned off"

func (n NodeReport) shownVerdict() assess.Verdict {
	if n.TurnedOff != "" {
		return turnedOff
	}
	return n.Verdict
}

func (r Report) counts() map[assess.Verdict]int {
	counts := map[assess.Verdict]int{}
	for _, node := range r.Nodes {
		counts[node.shownVerdict()]++
	}
	return counts
}
