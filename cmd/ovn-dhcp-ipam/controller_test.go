// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"strings"
	"testing"
)

func TestACLLoggingRateLimitFlag(t *testing.T) {
	for value, want := range map[string]int{"1": 1, "2147483647": 2147483647, "0": 0, "-1": 0, "2147483648": 0, "many": 0} {
		flags := newFlags("controller", "")
		cfg := addControllerFlags(flags)
		_, err := flags.parse([]string{"--acl-logging-rate-limit=" + value})
		if want > 0 && (err != nil || cfg.ACLLoggingRateLimit != want) {
			t.Errorf("%s: rate %d, error %v", value, cfg.ACLLoggingRateLimit, err)
		}
		if want == 0 && (err == nil || !strings.Contains(err.Error(), `"`+value+`" for "--acl-logging-rate-limit" flag`)) {
			t.Errorf("%s: error %v, want one with flag and value", value, err)
		}
	}
}
