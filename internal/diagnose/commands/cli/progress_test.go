// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestProgressEndsWhatItBegins(t *testing.T) {
	for takes, want := range map[time.Duration]string{time.Second: "", 3 * time.Second: "0 of 2\n2 of 2\n"} {
		synctest.Test(t, func(t *testing.T) {
			var said strings.Builder
			p := startProgress(&said)
			p.count("%d of %d", 0, 2)
			time.Sleep(takes)
			p.count("%d of %d", 2, 2)
			p.stop()
			if said.String() != want {
				t.Errorf("after %v: got %q, want %q", takes, &said, want)
			}
		})
	}
}
