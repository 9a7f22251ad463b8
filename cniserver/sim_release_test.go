// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	_ "embed"
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/store"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// releasedFields has the JSON names that format 9 has for the types state.Attachment ("record") and podnet.DHCPStatus ("dhcp"). Each line
// is the path of an object, followed by its fields.
//
//go:embed testdata/released-fields.txt
var releasedFields string

// keepOnlyReleasedFields makes the records and entries of a stopped daemon look as if they had format 9.
func (w *cluster) keepOnlyReleasedFields(n *clusterNode) {
	records, err := store.Open[json.RawMessage](filepath.Join(n.stateDir, "attachments"), w.log)
	w.must(err)
	for _, l := range w.launchers() {
		record, ok := records.Get(l.key)
		if l.node != n || !ok {
			continue
		}
		w.must(records.Put(l.key, w.asReleased("record", record)))
		w.api.Update(l.name, func(pod *corev1.Pod) {
			var entries map[string]map[string]json.RawMessage
			w.must(json.Unmarshal([]byte(pod.Annotations[podnet.Annotation]), &entries))
			if status, ok := entries[simNADKey]["dhcp"]; ok {
				entries[simNADKey]["dhcp"] = w.asReleased("dhcp", status)
			}
			annotation, err := json.Marshal(entries)
			w.must(err)
			pod.Annotations[podnet.Annotation] = string(annotation)
		})
	}
}

// asReleased removes the fields that format 9 lacks from the value at a path.
func (w *cluster) asReleased(path string, value json.RawMessage) json.RawMessage {
	_, rest, isObject := strings.Cut(releasedFields, "\n"+path+" ")
	if !isObject {
		return value
	}
	line, _, _ := strings.Cut(rest, "\n")
	var result any
	if value[0] == '[' {
		var items []json.RawMessage
		w.must(json.Unmarshal(value, &items))
		for i, item := range items {
			items[i] = w.asReleased(path, item)
		}
		result = items
	} else {
		var fields map[string]json.RawMessage
		w.must(json.Unmarshal(value, &fields))
		for name, field := range fields {
			fields[name] = w.asReleased(path+"."+name, field)
			if !slices.Contains(strings.Fields(line), name) {
				delete(fields, name)
			}
		}
		result = fields
	}
	value, err := json.Marshal(result)
	w.must(err)
	return value
}
