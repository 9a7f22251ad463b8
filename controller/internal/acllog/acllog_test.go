// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package acllog

import (
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

func TestParse(t *testing.T) {
	for _, tt := range []struct {
		value string
		want  Severities
		says  string
	}{
		{``, Severities{}, ""},
		{`{}`, Severities{}, ""},
		{`null`, Severities{}, ""},
		{`{"deny": "alert", "allow": "notice"}`, Severities{Allow: "notice", Deny: "alert"}, ""},
		{`{"deny": "", "allow": "debug"}`, Severities{Allow: "debug"}, ""},
		{`{"Deny": "warning", "allow": null, "pass": "x"}`, Severities{Deny: "warning"}, ""},
		{`{"deny": "Alert", "allow": "info"}`, Severities{Allow: "info"}, `dropped packets are not logged: deny: "Alert" is not one of`},
		{`{"deny": "info", "allow": "a\nb"}`, Severities{Deny: "info"}, `allowed packets are not logged: allow: "a\nb" is not one of`},
		{`{"drop": "alert", "allow": "info"}`, Severities{Allow: "info"}, `no effect: ["drop"]`},
		{`{"deny": "alert", "allow": true}`, Severities{}, `nothing is logged: "{\"deny\": \"alert\", \"allow\": true}"`},
		{`{"deny": "alert", "pass": 1}`, Severities{}, "nothing is logged"},
		{`alert`, Severities{}, `nothing is logged: "alert"`},
		{`{"deny": "info", "x": [` + strings.Repeat("0,", limit.ACLLoggingValues-4) + `0]}`, Severities{Deny: "info"}, `no effect: ["x"]`},
		{`{"deny": "info", "x": [` + strings.Repeat("0,", limit.ACLLoggingValues-3) + `0]}`, Severities{}, "the limit is 256"},
		{`{"a":1, "b":1, "c":1, "d":1, "e":1, "f":1, "g":1, "h":1, "i":1, "j":1}`, Severities{}, `"h" and 2 more]`},
		{strings.Repeat("x", 100000), Severities{}, "nothing is logged"},
	} {
		got, mistakes := Parse(tt.value)
		said := strings.Join(mistakes, "; ")
		if got != tt.want || (said == "") != (tt.says == "") || !strings.Contains(said, tt.says) || len(said) > 1000 {
			t.Errorf("Parse(%.80q) = %+v, %q; want %+v, %q", tt.value, got, said, tt.want, tt.says)
		}
	}
}

func TestNameStaysText(t *testing.T) {
	const name = "NP:ns:a\"); drop;\\\n:Ingress:0"
	rows := nbdb.Rows{PortGroups: []nbdb.PortGroup{{Name: "g"}}, ACLs: []nbdb.ACL{{Name: name}}}
	if got, want := (Severities{Allow: "info"}).Allowed(rows, 1).ACLs[0].Name, "NP:ns:a_); drop;__:Ingress:0"; got != want {
		t.Errorf("name %q, want %q", got, want)
	}
	if acl := rows.ACLs[0]; acl.Name != name || acl.Log {
		t.Errorf("the given rows have changed: %+v", acl)
	}
}
