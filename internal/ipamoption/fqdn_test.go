// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ipamoption

import (
	"strconv"
	"strings"
	"testing"
)

func TestFQDN(t *testing.T) {
	for p, want := range map[Provide]string{
		{Option: "fqdn", Value: "backend-1"}:       "\x05\x00\x00\x09backend-1",
		{Option: "fqdn", Value: "DB.example.org"}:  "\x05\x00\x00\x02DB\x07example\x03org\x00",
		{Option: "fqdn", Value: "db.example.org."}: "\x05\x00\x00\x02db\x07example\x03org\x00",
		{Option: "fqdn", Hex: "0c:00:00"}:          "\x0c\x00\x00",
		{Option: "fqdn"}:                           "",
		{Option: "81", Value: "db"}:                "db",
	} {
		if got, err := p.Bytes(); err != nil || string(got) != want {
			t.Errorf("%+v is sent as %q, %v, want %q", p, got, err, want)
		}
	}
}

func TestInvalidFQDN(t *testing.T) {
	for _, name := range []string{".", "a..b", "a b", "-a", "a-.b", "ä", strings.Repeat("a", 64), strings.Repeat("a.", 125) + "a"} {
		_, err := Provide{Option: "fqdn", Value: name}.Bytes()
		if err == nil || !strings.Contains(err.Error(), strconv.Quote(name)) {
			t.Errorf("the error for %q is %v", name, err)
		}
	}
}

func TestWarning(t *testing.T) {
	for p, want := range map[Provide]bool{
		{Option: "81", Value: "db"}:             true,
		{Option: "81", FromArg: "K8S_POD_NAME"}: true,
		{Option: "81", Value: "\x01\x00\x00db"}: false,
		{Option: "81", Hex: "05:00:00"}:         false,
		{Option: "fqdn", Value: "db"}:           false,
		{Option: "12", Value: "db"}:             false,
	} {
		if got := Warning([]Provide{p}); (got != "") != want {
			t.Errorf("the warning for %+v is %q", p, got)
		}
	}
}
