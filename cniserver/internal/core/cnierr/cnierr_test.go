// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cnierr

import (
	"cmp"
	"errors"
	"strings"
	"testing"
)

func TestConvertKeepsMessagesPlainAndShort(t *testing.T) {
	got := Convert(errors.New("network \x1b[2J" + strings.Repeat("x", 100000) + ": the reason")).Msg
	if len(got) > 2000 || !strings.HasPrefix(got, `network \x1b[2J`) || !strings.HasSuffix(got, ": the reason") {
		t.Errorf("the message has %d bytes: %.100q", len(got), got)
	}
}

func TestDiffer(t *testing.T) {
	same := Expect("a", "1", "1")
	for _, test := range []struct {
		got  error
		want string
	}{
		{same, ""},
		{cmp.Or(same, Expect("b", "2", "1", "2")), ""},
		{cmp.Or(same, Expect("b", "2", "3"), Expect("c", "4", "5")), "b: expected 2, found 3"},
		{Expect("b", "2"), "b: expected 2, found none"},
		{Expect("b", "2", "3", "4"), "b: expected 2, found 3, 4"},
	} {
		got := ""
		if test.got != nil {
			got = test.got.Error()
		}
		if got != test.want {
			t.Errorf("got %q, want %q", got, test.want)
		}
	}
}
