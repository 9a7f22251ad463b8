// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthrules

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// Admission says what is wrong with the installation's admission policies.
type Admission struct {
	// Gaps has a clause for each policy that is not in force.
	Gaps []string
	// Denial is a clause if the policies deny the daemons their annotation.
	Denial string
	// IsBeingApplied says that the daemons' manifests have just changed. Both kubectl and Helm apply the policies after them.
	IsBeingApplied bool
	// Err says why the policies could not be read.
	Err error
}

func (h *Health) addAdmission(c Cluster) {
	a := c.Admission
	if a.Err != nil {
		h.miss(AdmissionPolicies, "the admission policies: "+a.Err.Error())
	}
	installation := finding.Subject{Kind: finding.Installation}
	if a.Denial != "" {
		h.Findings = append(h.Findings, assess.RiskOf(installation, podevent.AnnotationKeyDenied, a.Denial))
	}
	const maxNamed = 3
	switch {
	case len(a.Gaps) == 0:
	case a.IsBeingApplied:
		h.await(AdmissionPolicies, plaintext.FirstFew(a.Gaps, maxNamed))
	default:
		h.Findings = append(h.Findings, assess.RiskOf(installation, podevent.AdmissionPolicyMissing, plaintext.FirstFew(a.Gaps, maxNamed)))
	}
}
