// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestUnicastMACsExcept(t *testing.T) {
	own := []uint64{0x020000000001, 0x020000000003, 0x00005e000107, 0xfeffffffffff}
	covering := unicastMACsExcept(own, 0, 0)
	check := func(mac uint64) {
		got := slices.ContainsFunc(covering, func(masked string) bool {
			var value, mask uint64
			if _, err := fmt.Sscanf(strings.ReplaceAll(masked, ":", ""), "%x/%x", &value, &mask); err != nil {
				t.Fatal(err)
			}
			return mac&mask == value
		})
		if want := mac&groupBit == 0 && !slices.Contains(own, mac); got != want {
			t.Errorf("%s is covered: %v, want %v", formatMAC(mac), got, want)
		}
	}
	for _, mac := range own {
		check(mac)
		for bit := range macBits {
			check(mac ^ 1<<bit)
			check(mac ^ 1<<bit | groupBit)
		}
	}
}
