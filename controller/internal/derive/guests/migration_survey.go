// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guests

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitesurvey"
)

// SurveyToRelay returns the request that the target of a migration has for the node of a guest's port, which is 0 once it is
// withdrawn. The result is nil if the port's entry has that ID already.
func (mig *Migrations) SurveyToRelay(p *input.Pod, e input.Entry) *sitesurvey.ID {
	if p.VM == "" || p.Launcher.Awaited() {
		return nil
	}
	var wanted sitesurvey.ID
	var newest *input.Pod // The target of a failed migration may still be there.
	for _, name := range mig.objects.PodsOfGuest(p) {
		other := mig.objects.Pods.Get(name)
		if !other.Active || !other.Launcher.Awaited() || newest != nil && !other.Created.After(newest.Created) {
			continue
		}
		if theirs, ok := mig.networks.SameNICIn(e, other); ok && theirs.SurveyRequest != 0 {
			wanted = theirs.SurveyRequest
			newest = other
		}
	}
	if wanted == e.SurveyRelay {
		return nil
	}
	return &wanted
}
