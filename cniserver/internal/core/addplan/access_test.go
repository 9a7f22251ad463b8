// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package addplan

import (
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/sharing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
)

func TestVLANAccess(t *testing.T) {
	vlans, err := trunk.Parse(map[string]string{trunk.Annotation: `{"lan": ["dmz", "default/dmz", "other/dmz", "other/db"]}`}, "ns")
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		shared, withTrunks sharing.List
		want               string
	}{
		{nil, nil, "ns/dmz"},
		{nil, sharing.List{"infra", "default"}, "ns/dmz default/dmz"},
		{nil, sharing.List{"*"}, "ns/dmz default/dmz other/dmz other/db"},
		{sharing.List{"default"}, sharing.List{"other/db"}, "ns/dmz default/dmz other/db"},
	} {
		p := &Preparer{Access: &Access{Shared: test.shared, SharedWithTrunks: test.withTrunks}}
		var allowed []string
		for _, v := range vlans {
			if p.checkVLANAccess(t.Context(), "ns", v) == nil {
				allowed = append(allowed, v.NADKey)
			}
		}
		if got := strings.Join(allowed, " "); got != test.want {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}
