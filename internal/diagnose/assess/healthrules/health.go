// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package healthrules sums up an installation for the command health.
package healthrules

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/kuberules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Cluster is what the API says about a whole installation.
type Cluster struct {
	// Namespace is the only one whose objects were read, or "".
	Namespace string
	// Daemons is nil if nothing is known about their pods.
	Daemons    *assess.Daemons
	Components []Component
	// Kubernetes says why pods don't run, also those of the optional daemons. It may be nil.
	Kubernetes *kuberules.Report
	// IsBesideOVNKubernetes says that the networks with OVN-Kubernetes' plugin type are not ours.
	IsBesideOVNKubernetes bool
	Nodes                 []*corev1.Node
	// NADs has the configurations by namespace/name.
	NADs map[string]nadconfig.Config
	// NADResources has the nadconfig.NamedResource of each NAD.
	NADResources map[string]corev1.ResourceName
	// NADsCreated has the times of their creation, as far as they are known.
	NADsCreated map[string]time.Time
	Objects     []ReportedObject
	Attachments []ListedAttachment
	// InvalidSelections has the errors of the pods whose network selection can't be read.
	InvalidSelections map[types.NamespacedName]error
	// Prerequisites is nil if they were not checked.
	Prerequisites *assess.Prerequisites
	// Admission is read only if Daemons is not nil.
	Admission Admission
	// Unread says what could not be read, and why.
	Unread []string
}

// ListedAttachment is an attachment as status lists it.
type ListedAttachment struct {
	// Workload identifies the pod or VM. Both pods of a migration have the same.
	Workload          string
	Pod               types.NamespacedName
	NAD, Node, Server string
	// Address, with the length of its subnet, and Gateway are empty while there is none.
	Address, Gateway string
	Works            bool
	// IsUnmeasured says that nothing shows whether the attachment reaches the site.
	IsUnmeasured bool
	Findings     []finding.Finding
	// DisabledObservers are those that its entry lists.
	DisabledObservers []string
}

func (a ListedAttachment) subject() finding.Subject {
	return finding.Subject{Kind: finding.Workload, Namespace: a.Pod.Namespace, Name: a.Pod.Name, Network: a.NAD}
}

// Health sums up an installation. Its JSON is the output of the command health, so its fields and values are public.
type Health struct {
	State HealthState `json:"state"`
	// Parts is the table from which the state follows.
	Parts     []Part         `json:"parts"`
	Daemons   []Component    `json:"daemons"`
	Workloads WorkloadCounts `json:"workloads"`
	// Dependencies has the lists of the daemons that were asked, by their pods.
	Dependencies map[string]dependency.States `json:"dependencies,omitempty"`
	// DisabledObservers has the nodes on which an observer is turned off, by its name. They don't change the state.
	DisabledObservers map[observer.Name][]string `json:"disabledObservers,omitempty"`
	// DisabledEverywhere are the observers that no node daemon's pod runs.
	DisabledEverywhere observer.Set `json:"-"`
	// Unprobed counts those of Workloads.Unmeasured that are so only for lack of an observer.
	Unprobed int `json:"-"`
	// Unchecked has the checks that the daemons which were asked can't make.
	Unchecked []UncheckedBy `json:"unchecked,omitempty"`
	// Networks are sorted with the worst first.
	Networks []NetworkHealth `json:"networks"`
	// Resources are those that NADs name for scheduling.
	Resources []ResourceHealth `json:"resources,omitempty"`
	// Objects counts the NADs, policies, NetworkQoS objects and grants by their kind.
	Objects map[string]ObjectCounts `json:"objects"`
	// Findings are the daemons that don't run, the failed dependencies, the other outages, and then the risks.
	Findings []finding.Finding `json:"findings"`
	// Mistakes counts the last of Findings, which are tenants' own mistakes. They change only the state of NamespacesWithMistakes.
	Mistakes               int      `json:"mistakes,omitempty"`
	NamespacesWithMistakes []string `json:"namespacesWithMistakes,omitempty"`
	PrerequisiteHealth
	// Pending has the reasons for the state NotReady, and Unread those for HealthUnknown.
	Pending []string `json:"pending"`
	Unread  []string `json:"unread"`

	doubts []doubt
}

// OfCluster sums up an installation.
func OfCluster(c Cluster) Health {
	c = c.withoutDPUNodes()
	c.Attachments = c.withoutInventedNodes()
	h := Health{
		Daemons:   append([]Component{}, c.Components...),
		Workloads: countWorkloads(c.Attachments),
		Objects:   map[string]ObjectCounts{},
		Pending:   []string{},
		Unread:    append([]string{}, c.Unread...),
	}
	h.addPrerequisites(c)
	h.addDaemons(c)
	h.addDisabledObservers(c)
	h.addUnchecked(c)
	h.addUnaskedZones(c)
	h.addAdmission(c)
	h.addResources(c)
	h.addNADs(c)
	h.addObjects(c)
	h.Findings = append(h.Findings, c.invalidSelections()...)
	h.Findings = withoutRejections(append(h.Findings, c.withUncreatedNetworks(c.origins())...))
	h.Findings = distinctFaults(c.Daemons.WithSharedSubjects(h.Findings))
	h.shareFaults(c.Kubernetes)
	h.Networks = c.networks(h.Findings)
	h.markUnchecked(c.Attachments)
	h.Parts = partsOf(c, h.setMistakesApart(c), h.doubts)
	h.State = stateOf(h.Parts)
	return h
}

// distinctFaults returns the worst finding of each subject and reason, without advice. Every attachment repeats those of
// its node and network.
func distinctFaults(findings []finding.Finding) []finding.Finding {
	type key struct {
		subject finding.Subject
		reason  string
	}
	assess.SortFindings(findings)
	distinct := []finding.Finding{}
	seen := sets.New[key]()
	for _, f := range findings {
		switch s := f.Subject; s.Kind {
		case finding.Node:
			f.Subject = finding.Subject{Kind: s.Kind, Name: s.Node, Node: s.Node}
		case finding.Policy:
			f.Subject.Network = ""
		case finding.Network:
			f.Subject = finding.Subject{Kind: s.Kind, Namespace: s.Namespace, Name: s.Name, Network: podnet.NADName(s.Network)}
		}
		if k := (key{f.Subject, f.Reason}); assess.IsFault(f) && !seen.Has(k) {
			seen.Insert(k)
			distinct = append(distinct, f)
		}
	}
	return distinct
}

// WorkloadCounts counts pods and VMs, each by its worst attachment.
type WorkloadCounts struct {
	Total  int `json:"total"`
	Outage int `json:"outage"`
	// DownOrUnknown counts those of Outage whose Node is not ready. They may still run, if only the kubelet is cut off.
	DownOrUnknown int `json:"downOrUnknown,omitempty"`
	AtRisk        int `json:"atRisk"`
	// Starting counts those that are not attached yet, without a known fault.
	Starting int `json:"starting"`
	// Unmeasured counts the others of which it is unknown whether they reach the site. They don't change the state.
	Unmeasured int `json:"unmeasured"`
}

func countWorkloads(attachments []ListedAttachment) WorkloadCounts {
	all := sets.New[string]()
	outage := sets.New[string]()
	down := sets.New[string]()
	faulty := sets.New[string]()
	notWorking := sets.New[string]()
	unmeasured := sets.New[string]()
	for _, a := range attachments {
		all.Insert(a.Workload)
		if slices.ContainsFunc(a.Findings, func(f finding.Finding) bool { return f.Impact == finding.Outage }) {
			outage.Insert(a.Workload)
		}
		if slices.ContainsFunc(a.Findings, assess.IsNodeDown) {
			down.Insert(a.Workload)
		}
		if slices.ContainsFunc(a.Findings, assess.IsFault) {
			faulty.Insert(a.Workload)
		}
		if !a.Works {
			notWorking.Insert(a.Workload)
		}
		if a.IsUnmeasured {
			unmeasured.Insert(a.Workload)
		}
	}
	return WorkloadCounts{
		Total: len(all), Outage: len(outage), AtRisk: len(faulty) - len(outage), Starting: len(notWorking.Difference(faulty)),
		DownOrUnknown: len(down), Unmeasured: len(unmeasured.Difference(faulty).Difference(notWorking)),
	}
}
