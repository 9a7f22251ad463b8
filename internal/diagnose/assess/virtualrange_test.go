// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestRangeOfVirtualIPs(t *testing.T) {
	const withRange = `"static":{"grant":{},"virtual_ranges":["10.1.192.32-10.1.192.63"]},"mac_address"`
	for prefix, wantFailure := range map[string]bool{"10.1.192.32/27": false, "10.1.192.32/28": true} {
		e := healthy()
		e.Subject.Annotations[podnet.Annotation] = strings.Replace(bound, `"mac_address"`, withRange, 1)
		e.Controller.Port.PortSecurity = []string{e.Controller.Port.Addresses[0] + " " + prefix}
		if text := textOf(diagnose(now, *e)); strings.Contains(text, "FAILED") != wantFailure {
			t.Errorf("port security with %s: want a failure: %t, got:\n%s", prefix, wantFailure, text)
		}
	}
}

func TestSharedRangeIsListedOnce(t *testing.T) {
	const pool = "10.1.192.32/27"
	e := healthy()
	sibling := `{"` + e.NADKey + `/1":{"mac_address":"0a:00:00:00:00:77","ipam_mode":"dhcp","dhcp":{},"static":{"grant":{},"virtual_ranges":["` + pool + `"]}},`
	e.Subject.Annotations[podnet.Annotation] = strings.Replace(bound, "{", sibling, 1)
	e.Controller.Port.PortSecurity = []string{e.Controller.Port.Addresses[0] + " " + pool}
	if text := textOf(diagnose(now, *e)); !strings.Contains(text, "["+pool+"]") {
		t.Errorf("the range is not among the shared addresses:\n%s", text)
	}
}
