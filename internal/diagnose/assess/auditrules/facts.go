// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package auditrules

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/droprules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/propose"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// The entries say what Enforce would have dropped. Before anything is granted, the audit command asks each node with findings who
// else has the addresses, and then any one controller whether it would accept them.

// AuditAnswerTime is how long a node may take for an AuditQuestion.
const AuditAnswerTime = time.Minute

// dropOf returns the Drop for the frames of one sender.
func dropOf(p evidence.AuditedPort, reason string, s audit.Sample) evidence.Drop {
	addr := addressIn(reason, s)
	facts := &evidence.DropFacts{Port: p.DropPort, Claimed: s.Claimed, OffLink: slices.Contains(p.OffLink, addr)}
	if dropreason.Reason(reason) == dropreason.ForeignAddress {
		facts.AdoptionRejection = p.AdoptionRejections[addr]
	}
	return evidence.Drop{Reason: reason, Samples: []evidence.Frame{evidence.Frame(s.Frame)}, Facts: facts}
}

// addressIn returns the address in a sample that is on the workload's side.
func addressIn(reason string, s audit.Sample) netip.Addr {
	if dropreason.Reason(reason) == dropreason.OtherDestination {
		return s.Destination
	}
	return s.Source
}

// AuditedAddresses returns the addresses that Holders should have for some findings.
func AuditedAddresses(p evidence.AuditedPort, findings map[string]audit.Violation) []netip.Addr {
	var drops []evidence.Drop
	for reason, f := range findings {
		if f.Incomplete || !dropreason.Reason(reason).IsKnown() {
			continue
		}
		for _, s := range f.Samples {
			drops = append(drops, dropOf(p, reason, s))
		}
	}
	return droprules.AddressesToCheck(drops)
}

// AuditFacts is what the audit command has collected.
type AuditFacts struct {
	Now     time.Time
	Records []assess.Record
	// Others are the attachments in audit mode that the user has not chosen. They may have used the same addresses.
	Others []assess.Record
	// Gateways are those that the user has named.
	Gateways []netip.Addr
	// Daemons is nil if nothing is known about their pods.
	Daemons *assess.Daemons
	Nodes   []*corev1.Node
	// Ports has the answers of the nodes, by their names. It is nil if none was asked.
	Ports map[string][]evidence.AuditedPort
	// Reviews answers the first items of Requests.
	Reviews []evidence.GrantReview
	// WithPrivileges says that the user has asked for grants of routed prefixes, virtual MAC addresses and stations too.
	WithPrivileges bool
}

// AuditedRecords returns the attachments of a pod that are granted audit mode. Of a migrating VM, only the pod with the guest has any.
func AuditedRecords(pod *corev1.Pod) (records []assess.Record) {
	key := podnet.AnnotationKeyOf(pod)
	granted := audit.GrantField.Read(key.Value(pod))
	if len(granted) == 0 || !podnet.Live(pod) {
		return nil
	}
	networks, _ := key.Networks(pod) // It was just read.
	if podnet.LauncherOf(pod, networks).Awaited() {
		return nil
	}
	for _, nadKey := range slices.Sorted(maps.Keys(granted)) {
		e, _, err := networks.Entry(nadKey)
		if e.Migration == nil || e.Migration.YieldedTo == "" {
			r := assess.RecordOf(pod, nadKey, e)
			r.EntryError = err
			records = append(records, r)
		}
	}
	return records
}

// Requests returns what to ask a controller, once the nodes have answered.
func (f AuditFacts) Requests() (requests []evidence.GrantRequest) {
	for _, nic := range f.nics() {
		for _, s := range nic.senders {
			if s.request != nil {
				requests = append(requests, evidence.GrantRequest{Namespace: nic.Pod.Namespace, Pod: nic.Pod.Name, NADKey: nic.NADKey, Static: *s.request})
			}
		}
	}
	return requests
}

// auditedNIC has all facts about one attachment.
type auditedNIC struct {
	assess.Record
	// port is nil unless the node has described it.
	port                         *evidence.AuditedPort
	isNodeAsked, hasNodeAnswered bool
	senders                      []auditedSender
}

// auditedSender has the facts about one sample, or about a whole finding that its samples don't cover.
type auditedSender struct {
	audit.Sample
	reason       string
	isIncomplete bool
	// drop is nil if too little is known for a remedy.
	drop    *droprules.Case
	request *podnet.Static
}

// nics sorts the facts by attachment and sender.
func (f AuditFacts) nics() (nics []auditedNIC) {
	ofNodes := propose.OwnersIn(evidence.Evidence{ClusterNodes: f.Nodes}).OfNodes
	reviews := f.Reviews
	for _, r := range f.Records {
		nic := auditedNIC{Record: r, port: f.portOf(r), isNodeAsked: f.Ports != nil, senders: sendersIn(r.Audit.Report)}
		_, nic.hasNodeAnswered = f.Ports[r.Pod.Spec.NodeName]
		for i := range nic.senders {
			s := &nic.senders[i]
			if nic.port == nil || s.isIncomplete || s.First.IsZero() || !dropreason.Reason(s.reason).IsKnown() {
				continue
			}
			s.drop = new(droprules.NewCase(dropOf(*nic.port, s.reason, s.Sample), evidence.Evidence{Subject: r.Pod, Node: &evidence.Node{Holders: nic.port.Holders}}))
			s.drop.Owners.IsCutOff = slices.ContainsFunc(assess.Recorded(r), assess.CutsOff)
			s.drop.Owners.OfNodes = ofNodes
			for _, gateway := range f.Gateways {
				s.drop.Owners.Reserve("the gateway", propose.HostPrefix(gateway))
			}
			s.request = s.drop.Request()
			if s.request != nil && len(reviews) > 0 {
				s.drop.Review = reviews[0]
				reviews = reviews[1:]
			}
		}
		nics = append(nics, nic)
	}
	return nics
}

func (f AuditFacts) portOf(r assess.Record) *evidence.AuditedPort {
	ports := f.Ports[r.Pod.Spec.NodeName]
	if i := indexOfPort(ports, r.Pod.Namespace, r.Pod.Name, r.NADKey); i >= 0 {
		return &ports[i]
	}
	return nil
}

func indexOfPort(ports []evidence.AuditedPort, namespace, pod, nadKey string) int {
	return slices.IndexFunc(ports, func(p evidence.AuditedPort) bool {
		return p.Pod == pod && p.Namespace == namespace && p.NADKey == nadKey
	})
}

func sendersIn(report *audit.Report) (senders []auditedSender) {
	if report == nil {
		return nil
	}
	for _, reason := range report.WouldDrop {
		f := report.Findings[reason]
		if !f.Incomplete && len(f.Samples) > 0 {
			for _, sample := range f.Samples {
				senders = append(senders, auditedSender{Sample: sample, reason: reason})
			}
			continue
		}
		whole := auditedSender{reason: reason, isIncomplete: f.Incomplete}
		whole.Activity = audit.Activity{First: f.First, Last: f.Last}
		if len(f.Samples) > 0 {
			whole.Frame = f.Samples[0].Frame
		}
		senders = append(senders, whole)
	}
	return senders
}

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
