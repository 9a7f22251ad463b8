// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package auditrules

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
)

// NodeQuestion asks a node about some pods of one namespace.
type NodeQuestion struct {
	evidence.AuditQuestion
	// Addresses is about how many the node still has to check.
	Addresses int
}

// Questions returns for each node what it has yet to answer. A question has more than size addresses only if one pod has.
func (f AuditFacts) Questions(size int) (byNode map[string][]NodeQuestion, addresses int) {
	byNode = map[string][]NodeQuestion{}
	undescribed := slices.DeleteFunc(f.possibleRivals(), func(r assess.Record) bool { return f.portOf(r) != nil })
	for _, r := range slices.Concat(f.Records, undescribed) {
		if n := f.countUnchecked(r); n > 0 {
			node := r.Pod.Spec.NodeName
			byNode[node] = withPod(byNode[node], r, n, size)
			addresses += n
		}
	}
	return byNode, addresses
}

func withPod(questions []NodeQuestion, r assess.Record, addresses, size int) []NodeQuestion {
	fits := func(q NodeQuestion) bool {
		return q.Namespace == r.Pod.Namespace && (q.Addresses+addresses <= size || slices.Contains(q.Pods, r.Pod.Name))
	}
	if len(questions) == 0 || !fits(questions[len(questions)-1]) {
		questions = append(questions, NodeQuestion{AuditQuestion: evidence.AuditQuestion{Namespace: r.Pod.Namespace}})
	}
	last := &questions[len(questions)-1]
	last.Pods = append(last.Pods, r.Pod.Name)
	last.Addresses += addresses
	return questions
}

// countUnchecked counts the addresses of an attachment about which its node has said nothing.
func (f AuditFacts) countUnchecked(r assess.Record) int {
	senders := slices.DeleteFunc(sendersIn(r.Audit.Report), func(s auditedSender) bool { return s.isIncomplete || s.First.IsZero() })
	port := f.portOf(r)
	if port == nil || len(senders) == 0 {
		return len(senders)
	}
	return len(slices.DeleteFunc(AuditedAddresses(*port, r.Audit.Report.Findings), func(addr netip.Addr) bool {
		_, wasAsked := port.Holders[addr]
		return wasAsked || port.Adoption.Grants(addr)
	}))
}

// AddAnswer adds a node's answer to its earlier ones. Ports must not be nil.
func (f AuditFacts) AddAnswer(n evidence.Node) {
	ports := f.Ports[n.Name]
	for _, p := range n.Audit {
		holders := map[netip.Addr]string{}
		if i := indexOfPort(ports, p.Namespace, p.Pod, p.NADKey); i >= 0 {
			maps.Copy(holders, ports[i].Holders)
			ports = slices.Delete(ports, i, i+1)
		}
		maps.Copy(holders, p.Holders)
		p.Holders = holders
		ports = append(ports, p)
	}
	f.Ports[n.Name] = ports
}
