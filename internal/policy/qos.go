// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// QoS is a NetworkQoS.
type QoS struct {
	// Namespace and Name are the object's.
	Namespace, Name string
	// Pods selects the pods whose traffic the QoS is about.
	Pods *Selector

	networks []networkSelector
	priority int
	rules    []qosRule
	elements int
}

// Elements returns how many rules, peers, prefixes, ports and labels the QoS has.
func (q *QoS) Elements() int { return q.elements }

type networkSelector struct {
	// rendered is set if only the NADs of ClusterUserDefinedNetworks count.
	rendered         bool
	namespaces, nads labelSelector
}

type qosRule struct {
	traffic
	dscp, rate, burst int // rate and burst are 0 if not set
}

// Limits of NetworkQoS, and the priorities of its rows.
const (
	maxQoSPriority  = 100
	maxDSCP         = 63
	maxBandwidth    = 1<<32 - 1
	qosPriorityBase = 10000
	qosPriorityStep = 10
)

// ParseQoS reads a NetworkQoS of k8s.ovn.org/v1alpha1. If something is wrong, it returns no QoS,
// and an error that names wrong fields and their values.
func ParseQoS(u *unstructured.Unstructured) (*QoS, error) {
	v := &validator{}
	v.identity(u, "NetworkQoS", "k8s.ovn.org/v1alpha1")
	q := &QoS{Namespace: u.GetNamespace(), Name: u.GetName()}
	at := field.NewPath("spec")
	spec := decodeSpec[qosSpec](v, u.Object)
	v.mistakes.Add(
		limit.Check("spec.networkSelectors", len(spec.NetworkSelectors), "selectors", limit.QoSNetworkSelectors),
		limit.Check("spec.egress", len(spec.Egress), "rules", limit.QoSRules),
	)
	if err := v.err(); err != nil {
		return nil, err
	}
	pods := v.labels(at.Child("podSelector"), spec.PodSelector)
	q.priority = inRange(v, at.Child("priority"), spec.Priority, 0, maxQoSPriority)
	for i, selector := range spec.NetworkSelectors {
		q.networks = append(q.networks, v.network(at.Child("networkSelectors").Index(i), selector))
	}
	for i, rule := range spec.Egress {
		q.rules = append(q.rules, v.qosRule(at.Child("egress").Index(i), rule, q.Namespace))
	}
	if len(q.networks) == 0 {
		v.note(at.Child("networkSelectors"), "", "must select at least one network: the default network is not supported")
	}
	q.Pods = &Selector{namespace: q.Namespace, pods: pods}
	if err := v.err(); err != nil {
		return nil, err
	}
	q.elements = v.elements
	return q, nil
}

// network converts a selector of networks.
func (v *validator) network(at *field.Path, spec networkSelectorSpec) networkSelector {
	const byNAD, byCUDN = "NetworkAttachmentDefinitions", "ClusterUserDefinedNetworks"
	out := networkSelector{rendered: spec.Type == byCUDN, namespaces: everything(), nads: everything()}
	found := ""
	if spec.NADs != nil {
		found = byNAD
		at := at.Child("networkAttachmentDefinitionSelector")
		out.nads = v.labels(at.Child("networkSelector"), spec.NADs.NetworkSelector)
		out.namespaces = v.labels(at.Child("namespaceSelector"), spec.NADs.NamespaceSelector)
	}
	if spec.ClusterNetworks != nil {
		found = byCUDN
		out.nads = v.labels(at.Child("clusterUserDefinedNetworkSelector", "networkSelector"), spec.ClusterNetworks.NetworkSelector)
	}
	switch {
	case spec.Type != byNAD && spec.Type != byCUDN:
		v.note(at.Child("networkSelectionType"), spec.Type, "must be "+byNAD+" or "+byCUDN+": other types are not supported")
	case found != spec.Type:
		v.note(at, setFields(&spec), "must have the selector for its networkSelectionType, and no other")
	}
	return out
}

func (v *validator) qosRule(at *field.Path, spec qosRuleSpec, namespace string) qosRule {
	out := qosRule{traffic: allTraffic(), dscp: inRange(v, at.Child("dscp"), spec.DSCP, 0, maxDSCP)}
	if c := spec.Classifier; c != nil {
		out.traffic = v.traffic(at.Child("classifier"), "to", c.To, c.Ports, namespace)
		for i, port := range c.Ports {
			if isNamed(port) {
				v.note(at.Child("classifier", "ports").Index(i).Child("port"), port.Port.StrVal, "must be a number: named ports are not supported")
			}
		}
	}
	if b := spec.Bandwidth; b != nil {
		out.rate = inRange(v, at.Child("bandwidth", "rate"), b.Rate, 1, maxBandwidth)
		out.burst = inRange(v, at.Child("bandwidth", "burst"), b.Burst, 1, maxBandwidth)
	}
	if spec.DSCP == nil {
		v.note(at, setFields(&spec), "needs dscp")
	}
	if out.burst > 0 && out.rate == 0 {
		v.note(at.Child("bandwidth", "burst"), out.burst, "needs rate")
	}
	return out
}

// Selects reports whether a NAD is one of the QoS's networks. The NAD's controller (in its owner
// references) tells whether it was made from a ClusterUserDefinedNetwork.
func (q *QoS) Selects(nad metav1.Object, namespaceLabels map[string]string) bool {
	controller := metav1.GetControllerOfNoCopy(nad)
	rendered := controller != nil && controller.Kind == "ClusterUserDefinedNetwork" && strings.HasPrefix(controller.APIVersion, "k8s.ovn.org/")
	return slices.ContainsFunc(q.networks, func(n networkSelector) bool {
		return (rendered || !n.rendered) && n.nads.matches(nad.GetLabels()) && n.namespaces.matches(namespaceLabels)
	})
}

// Compile returns a row for each rule, and the address sets that the rows refer to.
// Compiled.Sources has those of the selected pods.
func (q *QoS) Compile(n Network) Compiled {
	name := id{idName, q.Namespace + ":" + q.Name}
	from := n.sets(q.Pods, ownerQoS, name, id{idRule, "src"}, id{idBlock, "0"})
	all := slices.Clone(from)
	var rows []nbdb.QoS
	for i, rule := range q.rules {
		sets := rule.destinations(n, name, i)
		all = append(all, sets...)
		to := ""
		if !rule.any {
			ends := rule.addBlocks(n, references(sets))
			if len(ends) == 0 {
				continue // exceptions leave nothing, or the network lacks the blocks' version of IP
			}
			to = ends.match(destination)
		}
		row := nbdb.QoS{
			Switch:      cmp.Or(n.Switch, podnet.SwitchName(n.Name)),
			Direction:   "to-lport",
			Priority:    qosPriorityBase + qosPriorityStep*q.priority + i,
			Match:       and(references(from).match(source), to, rule.protocols()),
			Action:      map[string]int{"dscp": rule.dscp},
			ExternalIDs: n.externalIDs(ownerQoS, name, id{idRule, strconv.Itoa(i)}),
		}
		if rule.rate > 0 {
			row.Bandwidth = map[string]int{"rate": rule.rate}
		}
		if rule.burst > 0 {
			row.Bandwidth["burst"] = rule.burst
		}
		rows = append(rows, row)
	}
	return Compiled{Rows: nbdb.Rows{QoS: rows}, Sets: distinct(all), Sources: from}
}

// destinations returns the address sets of a rule's peers. They are not shared with policies: at its
// start, ovnkube-controller deletes each set of ownerSelector that no ACL uses, whoever has made it.
func (r qosRule) destinations(n Network, qos id, index int) []Set {
	var sets []Set
	for _, p := range r.peers {
		sets = append(sets, n.sets(p.Selector, ownerQoS, qos, id{idRule, strconv.Itoa(index)}, id{idBlock, strconv.Itoa(p.index)})...)
	}
	return sets
}
