// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// place is one of the places that an attachment passes.
type place struct {
	name string
	look func(*attachment) Result
}

const placePolicies = "policies"

// places returns all places in order. Each needs those before it.
func places(l layout) []place {
	before := []place{
		{finding.PlacePod, lookAtPod},
		{finding.PlaceNetwork, lookAtNetwork},
		{finding.PlaceDaemon, lookAtDaemon},
		{finding.PlaceVSwitch, lookAtVSwitch},
	}
	toSwitch := []place{
		{finding.PlacePortLimit, lookAtPortLimit},
		{finding.PlaceCall, lookAtCall},
		{finding.PlaceInterface, lookAtInterface},
		{finding.PlaceController, lookAtController},
		{finding.PlaceNorthbound, lookAtNorthbound},
		{finding.PlaceSouthbound, lookAtSouthbound},
		{finding.PlacePort, lookAtPort},
		{finding.PlaceBinding, lookAtBinding},
	}
	back := []place{
		{finding.PlaceLease, lookAtLease},
		{finding.PlaceAddress, lookAtAddress},
		{finding.PlaceSecurity, lookAtPortSecurity},
		{placePolicies, lookAtPolicies},
		{finding.PlaceGateway, lookAtGateway},
		{finding.PlaceMTU, lookAtMTU},
		{finding.PlaceCheck, lookAtCheck},
	}
	return slices.Concat(before, l.onNode(), toSwitch, l.toServer(), back)
}

var placesWithoutPod = []string{finding.PlaceDaemon, finding.PlaceVSwitch, finding.PlaceController, finding.PlaceNorthbound, finding.PlaceGateway, finding.PlaceMTU}

// attachment is the evidence, with what is read from it more than once.
type attachment struct {
	*evidence.Evidence
	now    time.Time
	layout layout
	// node is the name of the node whose daemon should have answered.
	node string
	conf *podnet.NetConf // nil if it can't be read
	// entry is the attachment's entry in the pod's annotation, if there is one.
	entry    podnet.Entry
	hasEntry bool
	entryErr error
	record   Record
	// silentNodes counts the other nodes that the same peer doesn't answer.
	silentNodes int
	// add is the last ADD of this pod, unless the pod is attached.
	add *evidence.Add
}

func attachmentOf(now time.Time, e evidence.Evidence) *attachment {
	a := &attachment{Evidence: &e, now: now, layout: layoutOf(&e)}
	if e.Subject != nil {
		a.node = e.Subject.Spec.NodeName
		a.entry, a.hasEntry, a.entryErr = podnet.AnnotationKeyOf(e.Subject).Entry(e.Subject, e.NADKey)
		a.record = RecordOf(e.Subject, e.NADKey, a.entry)
		a.record.Events = sandboxEvents(e)
	}
	if n := e.Node; n != nil && n.Add != nil && e.Subject != nil && !n.Attached && (n.Add.UID == "" || n.Add.UID == podnet.UID(e.Subject)) {
		a.add = n.Add
	}
	return a
}

// checkPlaces follows the attachment from the pod to the DHCP server and back. It looks at every place. The attachment stops
// at the first place that has failed, and later results can be consequences of that.
func (a *attachment) checkPlaces() Results {
	var findings []Result
	for _, p := range slices.Concat(a.withSchedulingPlace(places(a.layout)), a.stationPlaces(), a.nodeFaultPlaces()) {
		f := p.look(a)
		f.Place = p.name
		findings = append(findings, a.inAuditMode(f))
		if a.Subject == nil {
			return findings
		}
	}
	return slices.Concat(findings, a.objectResults(), a.dropFindings(), a.auditFindings())
}

// longAdd is how long an ADD may take before the attachment counts as broken, whatever the ADD is waiting for.
const longAdd = 10 * time.Second

// unexplainedFailure returns the finding about an attachment that doesn't work, for when no place knows the cause.
func (a *attachment) unexplainedFailure() (f Result, broken bool) {
	switch {
	case a.add != nil && a.add.Error != "":
		return a.addFailure(), true
	case a.add != nil && a.add.Ended.IsZero() && a.now.Sub(a.add.Began) > longAdd:
		return a.slowAdd(), true
	case a.Node == nil && !a.address().IsValid() && (!a.hasGuest() || a.entry.DHCP.State == "") && !a.awaitsHotplug() && !a.guestIsElsewhere():
		return failed(podevent.NotAttached, "the CNI plugin has not given the interface an address").
			advise("see the pod's Events, or have a user who may ask the daemons run this command"), true
	}
	return Result{}, false
}
