// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package evidence

import (
	"encoding/json"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// AddEventInterval is the time after which a node repeats the Event about an ADD that keeps failing in the same way. The node's
// limit on Events, like the kubelet's, allows no shorter interval in the long run.
const AddEventInterval = 5 * time.Minute

// AddFact is the fact in the Event with which a node reports an ADD that has failed, or that has long been waiting for a lease.
// A failed ADD leaves no entry in the pod's annotation, so only this Event tells status and health about it.
type AddFact struct {
	// Fact.Attachment is the NAD key, or the NAD's name if the ADD has failed before it knew the key.
	podevent.Fact
	// Add.Began is when the first of the pod's ADDs was found to fail for the Event's reason.
	Add *Add `json:"add,omitempty"`
}

// AddFactIn returns the AddFact among an Event's annotations. Any user of the namespace can write one, so its size is limited.
func AddFactIn(annotations map[string]string) (fact AddFact, ok bool) {
	const maxSize = 4000
	value := annotations[podevent.FactsAnnotation]
	var facts []AddFact
	if len(value) > maxSize || json.Unmarshal([]byte(value), &facts) != nil || len(facts) != 1 || facts[0].Add == nil {
		return AddFact{}, false
	}
	facts[0].Add.sanitize()
	return facts[0], true
}

// MaxAddText is the most bytes that an AddFact has of an error or another sentence.
const MaxAddText = 700

func addText(text string) string { return plaintext.Shorten(plaintext.Escape(text), MaxAddText) }

// sanitize leaves in each field only what a node could have written there. Free text is printed only as an observation about the
// pod, but the other fields also get into remedies, which health shows once for the pods of all namespaces.
func (a *Add) sanitize() {
	const maxStep, macSize = 40, 6
	a.Reason = plaintext.Argument(a.Reason, "")
	a.Step = plaintext.Shorten(plaintext.Escape(a.Step), maxStep)
	a.Error = addText(a.Error)
	a.VF = addText(a.VF)
	if mac, err := net.ParseMAC(a.MAC); err != nil || len(mac) != macSize {
		a.MAC = ""
	}
	e := a.DHCP
	if e == nil {
		return
	}
	e.Refusal = addText(e.Refusal)
	e.Conflict = addText(e.Conflict)
	e.Mismatch = addText(e.Mismatch)
	e.Defects = addText(e.Defects)
	if o := e.Rejected; o != nil && !(o.Address.Addr().Is4() && o.Router.Addr().Is4()) {
		e.Rejected = nil
	}
	e.Former = e.Former.WithZone("") // The zone of an IPv6 address can be any text.
	if e.Unanswered != nil {
		e.Unanswered.sanitize()
	}
}

func (u *Unanswered) sanitize() {
	const maxName = 100
	u.PhysicalNetworkName = plaintext.Shorten(plaintext.Escape(u.PhysicalNetworkName), maxName)
	u.AnsweringServer = u.AnsweringServer.WithZone("")
	u.Router.Server = u.Router.Server.WithZone("")
	u.Router.NextHop = u.Router.NextHop.WithZone("")
	var causes []string
	for name := range strings.SplitSeq(u.CutOff.Causes, ",") { // Only known names are printed, but each as often as it is listed.
		if !slices.Contains(causes, name) {
			causes = append(causes, name)
		}
	}
	p := u.CutOff
	u.CutOff = entryproblem.Problem{
		Reason: p.Reason, Message: addText(p.Message), Observation: addText(p.Observation), Causes: strings.Join(causes, ","),
		SilentSince: p.SilentSince, IsOwn: p.IsOwn, AtRisk: p.AtRisk, Advisory: p.Advisory,
	}
}

// Unanswered is what a node knows while no DHCP server replies to an ADD.
type Unanswered struct {
	Wiring
	// AnsweringServer has answered another request from the node meanwhile. It is the zero Addr if none has.
	AnsweringServer netip.Addr `json:"answeringServer,omitzero"`
	// HasLeases says that another workload on the node has had a lease on the segment. HasServerStopped says that the
	// segment's server no longer answers a test that it used to answer.
	HasLeases        bool `json:"hasLeases,omitempty"`
	HasServerStopped bool `json:"hasServerStopped,omitempty"`
	// SiteAnswers says that the site answers another workload on the node and segment. CutOff is the problem of one that it doesn't answer.
	SiteAnswers bool                 `json:"siteAnswers,omitempty"`
	CutOff      entryproblem.Problem `json:"cutOff,omitzero"`
}

// Wiring has those settings of a network that decide which DHCP server gets its requests.
type Wiring struct {
	PhysicalNetworkName string `json:"physicalNetwork"`
	VLANID              int    `json:"vlan,omitempty"`
	// Router is the zero value unless it relays the requests of a layer2 or layer3 network.
	Router topology.Router `json:"router,omitzero"`
	// ProvidesOptions says that the network sets ipam.provide.
	ProvidesOptions bool `json:"providesOptions,omitempty"`
}

// WiringOf returns the wiring of a network for the pods of a node.
func WiringOf(conf *podnet.NetConf, node string) Wiring {
	router, _ := topology.RouterOf(conf, node)
	return Wiring{conf.PhysicalNetworkName, conf.VLANID, router, len(conf.DHCP.Provide) > 0}
}
