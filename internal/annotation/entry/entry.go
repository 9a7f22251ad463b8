// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package entry describes the protocol between the node daemon and the controller, which is an attachment's entry in
// the pod's annotation. [Fields] lists every field of an entry and says who owns it.
//
// Most fields are those of podnet.Entry, and [Edit] changes them. The others are mostly about
// something unusual, and are read and written one at a time through an [Extra]. So a broken one doesn't invalidate the
// entry, and one can be written into an entry that is invalid.
package entry

import (
	"bytes"
	"encoding/json"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Edit returns the value of a pod's annotation after a change of an entry. Nothing changes if the entry is missing.
func Edit(key podnet.AnnotationKey, annotation, nadKey string, change func(*podnet.Entry)) (string, error) {
	networks, err := key.Parse(annotation)
	if err != nil {
		return annotation, err
	}
	e, ok, err := networks.Entry(nadKey)
	if err != nil || !ok {
		return annotation, err
	}
	change(&e)
	networks, err = networks.With(nadKey, e)
	return networks.String(), err
}

// The names of the fields that podnet.Entry lacks. Package podnet preserves them like any field that it doesn't know.
const (
	PortRecord    = "port_record"
	PortLeases    = "port_leases"
	PortProblems  = "port_problems"
	PortUplink    = "port_uplink"
	NodeSubnet    = "node_subnet"
	VMLabels      = "vm_labels"
	NodeProblems  = "node_problems"
	AuditGrant    = "audit_grant"
	AuditReport   = "audit_report"
	SurveyRequest = "survey_request"
	SurveyRelay   = "survey_relay"
	SurveyReply   = "survey_reply"
	// These two are within dhcp, so that a healthy pod has no other field than that and those of OVN-Kubernetes.
	Reachability      = "dhcp.reachability"
	DisabledObservers = "dhcp.disabled_observers"
)

// Extra is the Field.Path of a field that podnet.Entry lacks, and whose value is a T.
type Extra[T any] string

// Read returns the field of each entry of a pod's annotation, by NAD key. It leaves out the entries in which the field is
// missing or not a T. It doesn't parse an annotation without the field.
func (f Extra[T]) Read(annotation string) map[string]*T {
	path := string(f)
	if !strings.Contains(annotation, path[strings.LastIndex(path, ".")+1:]) {
		return nil
	}
	values := map[string]*T{}
	for nadKey, raw := range membersOf([]byte(annotation)) {
		for name := range strings.SplitSeq(path, ".") {
			raw = membersOf(raw)[name]
		}
		var value *T
		if json.Unmarshal(raw, &value) == nil && value != nil {
			values[nadKey] = value
		}
	}
	return values
}

// membersOf returns the members of a JSON object, or nil for any other text.
func membersOf(object []byte) (members map[string]json.RawMessage) {
	if json.Unmarshal(object, &members) != nil {
		return nil
	}
	return members
}

// Write returns the value of a pod's annotation with the field set in an entry. A nil value removes the field. Nothing
// changes if the entry is missing or no object.
func (f Extra[T]) Write(annotation, nadKey string, value *T) (string, error) {
	var encoded []byte
	if value != nil {
		var err error
		if encoded, err = json.Marshal(value); err != nil {
			return annotation, err
		}
	}
	path := append([]string{nadKey}, strings.Split(string(f), ".")...)
	return string(withMember([]byte(annotation), path, encoded)), nil
}

// withMember returns a JSON object in which the member at a path has a value, or is removed for nil. It creates no object on the way.
func withMember(object []byte, path []string, value []byte) []byte {
	members := membersOf(object)
	if len(path) > 1 {
		value = withMember(members[path[0]], path[1:], value)
	}
	if members == nil || bytes.Equal(value, members[path[0]]) {
		return object
	}
	members[path[0]] = value
	if value == nil {
		delete(members, path[0])
	}
	changed, _ := json.Marshal(members) // values that are JSON can't fail to marshal
	return changed
}
