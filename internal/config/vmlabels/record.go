// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vmlabels

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entry"
)

// Record says by which labels of its VirtualMachine the controller selects a pod. The controller writes it into the pod's entries
// only if those labels differ from the pod's own. It outlasts a VirtualMachine that is deleted while its guest runs on, and users
// can read it who may not read the controller's flags. It is a stored format, so new fields must be optional.
type Record struct {
	Prefixes Prefixes          `json:"prefixes"`
	Labels   map[string]string `json:"labels,omitempty"`
}

// Field is the field of an entry that holds a Record.
const Field = entry.Extra[Record](entry.VMLabels)

// RecordIn returns the Record in the first entry of a pod's annotation that has a valid one, or nil.
func RecordIn(annotation string) *Record {
	records := Field.Read(annotation)
	for _, nadKey := range slices.Sorted(maps.Keys(records)) {
		if r := records[nadKey]; len(r.Prefixes) > 0 && r.Prefixes.validate() == nil {
			return r
		}
	}
	return nil
}

// WantedAnnotation is how the controller's source passes on the Record that a pod should have. It exists only in memory.
const WantedAnnotation = "ovn-dhcp-ipam/wanted-vm-labels"

// String returns the value of WantedAnnotation.
func (r Record) String() string {
	text, _ := json.Marshal(r) // Strings can't fail to marshal.
	return string(text)
}

// ParseRecord returns the Record in a value of WantedAnnotation, or nil if there is none.
func ParseRecord(text string) (r *Record) {
	if text == "" || json.Unmarshal([]byte(text), &r) != nil {
		return nil
	}
	return r
}
