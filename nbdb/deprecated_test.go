// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"fmt"
	"testing"
)

// TestDeprecatedStrings has the dumps of 0bccf8b.
func TestDeprecatedStrings(t *testing.T) {
	const owner = "  external_ids:ovn-dhcp-ipam/owner = \"o\"\n"
	const id = "  external_ids:k8s.ovn.org/id = \"x\"\n" + owner
	ids := map[string]string{IDKey: "x"}
	for _, test := range []struct {
		row  fmt.Stringer
		want string
	}{
		{Switch{Name: "s", Owner: "o"}, "Logical_Switch s\n" + owner},
		{Port{Name: "p", Switch: "s", Owner: "o", Up: true}, "Logical_Switch_Port p\n  (switch) = s\n" + owner + "  up = true\n"},
		{PortGroup{Name: "g", Owner: "o", Ports: NewMembers("p")}, "Port_Group g\n" + owner + "  ports = \"p\"\n"},
		{AddressSet{Name: "a", Owner: "o"}, "Address_Set a\n" + owner},
		{ACL{On: "g", Owner: "o", ExternalIDs: ids, Priority: 7}, "ACL x\n  (on) = g\n" + id + "  priority = 7\n"},
		{QoS{Switch: "s", Owner: "o", ExternalIDs: ids}, "QoS x\n  (switch) = s\n" + id},
		{Router{Name: "r", Owner: "o"}, "Logical_Router r\n" + owner},
		{RouterPort{Name: "p", Router: "r", Owner: "o"}, "Logical_Router_Port p\n  (router) = r\n" + owner},
		{RouterPolicy{Router: "r", Owner: "o", ExternalIDs: ids}, "Logical_Router_Policy x\n  (router) = r\n" + id},
	} {
		if got := test.row.String(); got != test.want {
			t.Errorf("%T.String() = %q, want %q", test.row, got, test.want)
		}
	}
}
