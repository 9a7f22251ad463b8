// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestConfirms(t *testing.T) {
	const objects = `[
		{"status": {"migrationState": {"completed": false, "sourceState": {"pod": "source"}, "targetState": {"migrationUID": "u1"}}}},
		{"metadata": {"uid": "u1"}, "spec": {"vmiName": "receiver"}, "status": {"phase": "Scheduling"}}]`
	for _, test := range []struct {
		name, replace, with string
		want                bool
	}{
		{"under way", "", "", true},
		{"a copy of the migration", `"uid": "u1"`, `"uid": "u2"`, false},
		{"no migration on either side", "u1", "", false},
		{"another pod", `"source"`, `"other"`, false},
		{"another machine", "receiver", "other", false},
		{"completed", "false", "true", false},
		{"failed", "Scheduling", "Failed", false},
	} {
		var parsed [2]kubeVirtObject
		if err := json.Unmarshal([]byte(strings.ReplaceAll(objects, test.replace, test.with)), &parsed); err != nil {
			t.Fatal(err)
		}
		if got := confirmsMigration(parsed[0], parsed[1], "source", "receiver"); got != test.want {
			t.Errorf("%s: confirms = %v, want %v", test.name, got, test.want)
		}
	}
}
