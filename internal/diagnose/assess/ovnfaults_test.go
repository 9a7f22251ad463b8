// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"slices"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/tracerow"
)

func TestOVNFaults(t *testing.T) {
	for version, want := range map[string][]string{
		"":        nil,
		"25.03.0": nil,
		"25.09.3": {"northbound database"},
		"25.09.4": nil,
		"26.03.1": {"northbound database", "southbound database"},
		"26.03.2": nil,
	} {
		e := healthy()
		e.Node.OVNVersion = version
		e.Controller.Policies = []evidence.Policy{{Name: "default/p"}}
		var places []string
		for _, f := range Diagnose(now, *e) {
			if strings.Contains(f.Evidence, ", OVN "+version) && f.Verdict == OK {
				places = append(places, f.Place)
			}
		}
		if !slices.Equal(places, want) {
			t.Errorf("version %q is named at %q, want %q", version, places, want)
		}
	}
}

func TestFaultOfUserspaceDatapath(t *testing.T) {
	for version, want := range map[string]bool{"": false, "3.1.0": true, "3.1.3": false} {
		e := healthy()
		e.Node.UserspaceOVSVersion = version
		e.Controller.Policies = []evidence.Policy{{Name: "default/p"}}
		got := slices.ContainsFunc(Diagnose(now, *e), func(f tracerow.Finding) bool { return strings.Contains(f.Evidence, version+" can abort") })
		if got != want {
			t.Errorf("whether version %q is named is %v, want %v", version, got, want)
		}
	}
}
