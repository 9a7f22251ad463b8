// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthrules

import (
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	userDefinedKind = "ClusterUserDefinedNetwork"
	// networkCreated is the type of the condition that says whether such a network has its NADs.
	networkCreated = "NetworkCreated"
)

// withUncreatedNetworks adds a finding for each ClusterUserDefinedNetwork that lacks NADs. It takes the place of the findings of
// the pods that wait for one of them. Beside OVN-Kubernetes, these networks are not ours.
func (c Cluster) withUncreatedNetworks(findings []finding.Finding) []finding.Finding {
	if c.IsBesideOVNKubernetes {
		return findings
	}
	for _, o := range c.Objects {
		condition := meta.FindStatusCondition(o.Conditions, networkCreated)
		if o.Kind != userDefinedKind || condition == nil || condition.Status != metav1.ConditionFalse {
			continue
		}
		f := o.findingOf(condition.Reason, condition.Message)
		f.Subject.Network = c.nadOfUserDefined(o.Name)
		missesNAD := func(other finding.Finding) bool {
			return other.IsEvidenceOf(f) && other.Subject.Kind == finding.Network && other.Subject.Name == o.Name
		}
		if i := slices.IndexFunc(findings, missesNAD); i >= 0 {
			f.Impact = findings[i].Impact
			f.Observations = append(f.Observations, finding.Observation{Text: "a pod can't start, because " + findings[i].Message()})
		}
		findings = append(slices.DeleteFunc(findings, missesNAD), f)
	}
	return findings
}

// nadOfUserDefined returns one of the NADs of a ClusterUserDefinedNetwork, or "".
func (c Cluster) nadOfUserDefined(name string) string {
	for _, key := range slices.Sorted(maps.Keys(c.NADs)) {
		if conf := c.NADs[key].Conf; conf != nil && conf.Name == podnet.ClusterNetworkName(name) {
			return key
		}
	}
	return ""
}

// networksWithoutNAD returns the rows of the faulty networks that have no NAD to be listed by.
func networksWithoutNAD(faults []finding.Finding) (networks []NetworkHealth) {
	for _, f := range faults {
		if f.Subject.Kind == finding.Network && f.Subject.Network == "" && f.Subject.Namespace == "" && f.Subject.Name != "" {
			networks = append(networks, NetworkHealth{Name: f.Subject.Name, NADs: []string{}, Servers: []string{}, Problems: []string{f.Reason}})
		}
	}
	return networks
}
