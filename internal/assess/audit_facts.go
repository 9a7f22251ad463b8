// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// The entries say what Enforce would have dropped. Before anything is granted, the audit command asks each node with findings who
// else has the addresses, and then any one controller whether it would accept them.

// AuditAnswerTime is how long a node may take for an AuditQuestion.
const AuditAnswerTime = time.Minute

// AuditQuestion asks a node about its ports with findings, or a controller about Requests.
type AuditQuestion struct {
	// Namespace and Pods narrow the question if they are set.
	Namespace string         `json:"namespace,omitempty"`
	Pods      []string       `json:"pods,omitempty"`
	Requests  []GrantRequest `json:"requests,omitempty"`
}

// Question returns q in a form that an older daemon answers without doing anything.
func (q AuditQuestion) Question() Question {
	return Question{Namespace: NoPod, Pod: NoPod, NADKey: NoPod + "/" + NoPod, Audit: &q}
}

// Concerns reports whether the question is about a pod.
func (q AuditQuestion) Concerns(namespace, pod string) bool {
	return (q.Namespace == "" || q.Namespace == namespace) && (len(q.Pods) == 0 || slices.Contains(q.Pods, pod))
}

// AuditedPort is what a node knows about a port with findings.
type AuditedPort struct {
	DropPort
	Pod string `json:"pod"`
	// OffLink and AdoptionRejections are as in DropFacts, for all addresses in the findings. Holders is as in Node.
	OffLink            []netip.Addr          `json:"offLink,omitempty"`
	AdoptionRejections map[netip.Addr]string `json:"adoptionRejections,omitempty"`
	Holders            map[netip.Addr]string `json:"holders,omitempty"`
}

// dropOf returns the Drop for the frames of one sender.
func (p AuditedPort) dropOf(reason string, s audit.Sample) Drop {
	addr := addressIn(reason, s)
	facts := &DropFacts{Port: p.DropPort, Claimed: s.Claimed, OffLink: slices.Contains(p.OffLink, addr)}
	if DropReason(reason) == DropForeignAddress {
		facts.AdoptionRejection = p.AdoptionRejections[addr]
	}
	return Drop{Reason: reason, Samples: []Frame{Frame(s.Frame)}, Facts: facts}
}

// addressIn returns the address in a sample that is on the workload's side.
func addressIn(reason string, s audit.Sample) netip.Addr {
	if DropReason(reason) == DropOtherDestination {
		return s.Destination
	}
	return s.Source
}

// AddressesToCheck returns the addresses that Holders should have for some findings.
func (p AuditedPort) AddressesToCheck(findings map[string]audit.Finding) []netip.Addr {
	var drops []Drop
	for reason, f := range findings {
		if f.Incomplete {
			continue
		}
		for _, s := range f.Samples {
			drops = append(drops, p.dropOf(reason, s))
		}
	}
	return AddressesToCheck(drops)
}

// GrantRequest asks whether a grant could give an attachment an address or a privilege.
type GrantRequest struct {
	Namespace string        `json:"namespace"`
	Pod       string        `json:"pod"`
	NADKey    string        `json:"nadKey"`
	Static    podnet.Static `json:"static"`
}

// GrantReview is the controller's answer to a GrantRequest.
type GrantReview struct {
	// Refusal is as Controller.RequestRefusal.
	Refusal *string `json:"refusal,omitempty"`
	// LacksGrant says that the namespace doesn't have such a grant yet.
	LacksGrant bool `json:"lacksGrant,omitempty"`
	// Subnets are those that the network's grants name.
	Subnets []netip.Prefix `json:"subnets,omitempty"`
}

// AuditFacts is what the audit command has collected.
type AuditFacts struct {
	Now     time.Time
	Records []Record
	// Daemons is nil if nothing is known about their pods.
	Daemons *Daemons
	Nodes   []*corev1.Node
	// Ports has the answers of the nodes, by their names. It is nil if none was asked.
	Ports map[string][]AuditedPort
	// Reviews answers the first items of Requests.
	Reviews []GrantReview
	// WithPrivileges says that the user has asked for grants of routed prefixes, virtual MAC addresses and stations too.
	WithPrivileges bool
}

// AuditedRecords returns the attachments of a pod that are granted audit mode. Of a migrating VM, only the pod with the guest has any.
func AuditedRecords(pod *corev1.Pod) (records []Record) {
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
			r := RecordOf(pod, nadKey, e)
			r.EntryError = err
			records = append(records, r)
		}
	}
	return records
}

// Requests returns what to ask a controller, once the nodes have answered.
func (f AuditFacts) Requests() (requests []GrantRequest) {
	for _, nic := range f.nics() {
		for _, s := range nic.senders {
			if s.request != nil {
				requests = append(requests, GrantRequest{nic.Pod.Namespace, nic.Pod.Name, nic.NADKey, *s.request})
			}
		}
	}
	return requests
}

// auditedNIC has all facts about one attachment.
type auditedNIC struct {
	Record
	// port is nil unless the node has described it.
	port                         *AuditedPort
	isNodeAsked, hasNodeAnswered bool
	senders                      []auditedSender
}

// auditedSender has the facts about one sample, or about a whole finding that its samples don't cover.
type auditedSender struct {
	audit.Sample
	reason       string
	isIncomplete bool
	// drop is nil if too little is known for a remedy.
	drop    *dropCase
	request *podnet.Static
}

// nics sorts the facts by attachment and sender.
func (f AuditFacts) nics() (nics []auditedNIC) {
	ofNodes := ownersIn(Evidence{ClusterNodes: f.Nodes}).ofNodes
	reviews := f.Reviews
	for _, r := range f.Records {
		nic := auditedNIC{Record: r, port: f.portOf(r), isNodeAsked: f.Ports != nil, senders: sendersIn(r.Audit.Report)}
		_, nic.hasNodeAnswered = f.Ports[r.Pod.Spec.NodeName]
		for i := range nic.senders {
			s := &nic.senders[i]
			if nic.port == nil || s.isIncomplete || s.First.IsZero() || !DropReason(s.reason).IsKnown() {
				continue
			}
			s.drop = new(newDropCase(nic.port.dropOf(s.reason, s.Sample), Evidence{Subject: r.Pod, Node: &Node{Holders: nic.port.Holders}}))
			s.drop.owners.isCutOff = slices.ContainsFunc(Recorded(r), cutsOff)
			s.drop.owners.ofNodes = ofNodes
			s.request = s.drop.request()
			if s.request != nil && len(reviews) > 0 {
				s.drop.review = reviews[0]
				reviews = reviews[1:]
			}
		}
		nics = append(nics, nic)
	}
	return nics
}

func (f AuditFacts) portOf(r Record) *AuditedPort {
	ports := f.Ports[r.Pod.Spec.NodeName]
	for i := range ports {
		if p := &ports[i]; p.Pod == r.Pod.Name && p.Namespace == r.Pod.Namespace && p.NADKey == r.NADKey {
			return p
		}
	}
	return nil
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
		whole.Sighting = audit.Sighting{First: f.First, Last: f.Last}
		if len(f.Samples) > 0 {
			whole.Frame = f.Samples[0].Frame
		}
		senders = append(senders, whole)
	}
	return senders
}
