// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbrows

import (
	"encoding/json"
	"testing"

	"github.com/ovn-org/libovsdb/ovsdb"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plugintype"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/recording"
)

// recordedIDs returns the external_ids of the rows that a format has recorded in a table, if they name a network.
func recordedIDs(t *testing.T, format int, table string) (all []map[string]string) {
	type insert struct {
		Table string
		Row   struct {
			IDs json.RawMessage `json:"external_ids"`
		}
	}
	for _, op := range recording.Values[insert](t, format, "northbound", "*/northbound") {
		if op.Table != table || op.Row.IDs == nil {
			continue
		}
		var column ovsdb.OvsMap
		if err := json.Unmarshal(op.Row.IDs, &column); err != nil {
			t.Fatal(err)
		}
		ids := map[string]string{}
		for key, value := range column.GoMap {
			ids[key.(string)] = value.(string)
		}
		if ids[nbdb.OwnerKey] != "" && NetworkIn(ids) != "" {
			all = append(all, ids)
		}
	}
	if len(all) == 0 {
		t.Fatalf("format %d has no row in %s", format, table)
	}
	return all
}

func TestPluginOfSwitch(t *testing.T) {
	const ofPorts = "that of the ports"
	pluginOf := func(ids map[string]string) string { return PluginOfSwitch(ids, func() string { return ofPorts }) }
	for format := 1; format <= recording.Latest; format++ {
		for _, ids := range recordedIDs(t, format, "Logical_Switch") {
			want := ids[PluginKey]
			if hasKey := want != ""; hasKey != (format > 2) {
				t.Errorf("format %d: the switch %v has PluginKey: %t", format, ids, hasKey)
			}
			if format <= 2 {
				want = plugintype.OVNKubernetes // These formats were recorded only with the default type.
			}
			if got := pluginOf(ids); got != want {
				t.Errorf("format %d: the switch %v has the type %q, want %q", format, ids, got, want)
			}
		}
	}
	if got := pluginOf(map[string]string{OwnNetworkKey: "lan"}); got != ofPorts {
		t.Errorf("a switch of format 2 with another type has the type %q, want %s", got, ofPorts)
	}
}

func TestNetworkInIgnoresStaleOwnKeyOfFormat2(t *testing.T) {
	for _, ids := range recordedIDs(t, 2, "Logical_Switch_Port") {
		if ids[PluginKey] == "" {
			continue // It isn't a pod's port.
		}
		want := ids[nbdb.NetworkKey]
		ids[OwnNetworkKey] = "former"
		if got := NetworkIn(ids); got != want {
			t.Errorf("the port %v is on the network %q, want %q", ids, got, want)
		}
	}
	for _, ids := range recordedIDs(t, recording.Latest, "Logical_Switch_Port") {
		if hasStaleOwnKeyOfFormat2(ids) {
			t.Errorf("today's port %v is taken for one of format 2", ids)
		}
	}
}
