// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package sitesurvey has the fields of an entry through which the target node of a migration asks the source node what the
// site answers there, and the rule by which it compares their answers.
//
// A node watches and writes only its own pods, so the controller passes the request on:
//
//  1. The target node writes a new ID into the [RequestField] of the target pod.
//  2. The controller copies it to the [RelayField] of the source pod.
//  3. The source node asks the site, and writes the [ReplyField] of the source pod, which the target node reads.
//
// When the target node removes its request, the other two fields are removed in the same order.
package sitesurvey

import (
	"cmp"
	"net"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entry"
)

// SkipAnnotation lets a VM migrate whatever the comparison would show, if it is "true".
const SkipAnnotation = "ovn-dhcp-ipam/skip-migration-check"

// ID tells one request from the next. It is 0 if there is no request.
type ID uint32

// IDField is a field of an entry that holds an ID.
type IDField entry.Extra[ID]

// These are the three fields.
const (
	RequestField = IDField(entry.SurveyRequest)
	RelayField   = IDField(entry.SurveyRelay)
	ReplyField   = entry.Extra[Reply](entry.SurveyReply)
)

// Reply holds what the source node has found after a request.
type Reply struct {
	ID      ID      `json:"id"`
	Results Results `json:"results,omitempty"`
}

// Read returns the field of each entry of a pod's annotation, by NAD key.
func (f IDField) Read(annotation string) map[string]ID {
	found := entry.Extra[ID](f).Read(annotation)
	if len(found) == 0 {
		return nil
	}
	ids := map[string]ID{}
	for nadKey, id := range found {
		ids[nadKey] = *id
	}
	return ids
}

// Write returns the value of a pod's annotation with the field set in an entry. The ID 0 removes the field.
func (f IDField) Write(annotation, nadKey string, id ID) (string, error) {
	if id == 0 {
		return entry.Extra[ID](f).Write(annotation, nadKey, nil)
	}
	return entry.Extra[ID](f).Write(annotation, nadKey, &id)
}

// Kind says how a question is asked.
type Kind string

// These are the kinds of question.
const (
	// Uplink asks the node's own configuration whether its way out is up, and takes packets of a size.
	Uplink Kind = "uplink"
	// Neighbor is an ARP probe or a neighbor solicitation from a port of the node. A long one tests only the way out.
	Neighbor Kind = "neighbor"
	// Echo is a ping from any of the node's workloads.
	Echo Kind = "echo"
	// DHCP is a search for the DHCP server of a layer2 network. No policy drops it, and it needs no address.
	DHCP Kind = "dhcp"
)

const (
	// maxQuestions limits the questions that a source can make a target repeat.
	maxQuestions = 24
	maxSize      = 65535
)

// Question is something that any node can find out about a segment.
type Question struct {
	Kind Kind `json:"kind"`
	// Host is set for Neighbor and Echo.
	Host netip.Addr `json:"host,omitzero"`
	// Size is that of the packet, or 0 for the smallest.
	Size int `json:"size,omitempty"`
}

// Result says whether a question was answered. A question that could not be asked has no Result.
type Result struct {
	Question
	Passed bool `json:"passed"`
	// MAC is the address from which a neighbor has replied.
	MAC string `json:"mac,omitempty"`
}

// HardwareAddr returns MAC, or nil if that is no unicast address.
func (r Result) HardwareAddr() net.HardwareAddr {
	mac, _ := net.ParseMAC(r.MAC)
	if len(mac) != 6 || mac[0]&1 != 0 {
		return nil
	}
	return mac
}

// Results are those of one node.
type Results []Result

// HasFailure reports whether any question went unanswered.
func (all Results) HasFailure() bool {
	return slices.ContainsFunc(all, func(r Result) bool { return !r.Passed })
}

// ReachesSite reports whether anything outside of the node has answered.
func (all Results) ReachesSite() bool {
	return slices.ContainsFunc(all, func(r Result) bool { return r.Passed && r.Kind != Uplink })
}

func (all Results) hasPassed(q Question) bool {
	return slices.ContainsFunc(all, func(r Result) bool { return r.Question == q && r.Passed })
}

// ToRepeat returns the questions that the source has passed, those with small packets first.
// There are none if the target reaches a host that the source doesn't, since the migration may then be the way out of an outage.
func ToRepeat(source, target Results) (open Results) {
	for _, r := range source[:min(len(source), maxQuestions)] {
		if !r.Passed && r.Size == 0 && target.hasPassed(r.Question) {
			return nil
		}
		if r.Passed && r.isValid() {
			open = append(open, r)
		}
	}
	slices.SortStableFunc(open, func(a, b Result) int { return cmp.Compare(a.Size, b.Size) })
	return open
}

// isValid rejects what a newer daemon or the pod's owner may have written.
func (q Question) isValid() bool {
	if q.Size < 0 || q.Size > maxSize {
		return false
	}
	switch q.Kind {
	case Uplink, DHCP:
		return true
	case Neighbor, Echo:
		return q.Host.IsValid() && q.Host.Zone() == ""
	}
	return false
}
