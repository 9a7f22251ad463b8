// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cnierr

import (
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
