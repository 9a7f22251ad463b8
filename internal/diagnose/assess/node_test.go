// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"slices"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestUnenforcedEgressLimit(t *testing.T) {
	for name, test := range map[string]struct {
		annotation       string
		unpoliced, warns bool
	}{
		"without a filter":      {podnet.EgressBandwidthAnnotation, true, true},
		"with a filter":         {podnet.EgressBandwidthAnnotation, false, false},
		"only an ingress limit": {podnet.IngressBandwidthAnnotation, true, false},
	} {
		e := healthy()
		e.Subject.Annotations[test.annotation] = "1M"
		e.Node.Unpoliced = test.unpoliced
		findings := diagnose(now, *e)
		warns := slices.ContainsFunc(findings, func(f Row) bool {
			return f.Place == "bandwidth" && f.Verdict == Warning && strings.Contains(f.Remedy, "act_police")
		})
		if warns != test.warns || Stop(findings) != nil {
			t.Errorf("%s: warns is %v, want %v and no failure: %+v", name, warns, test.warns, findings)
		}
	}
}
