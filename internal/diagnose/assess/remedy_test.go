// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/tracerow"
)

func TestRemediesForTypos(t *testing.T) {
	for want, change := range map[string]func(*evidence.Evidence){
		`check that "ovn-dhcp-ipam node" is running`: func(e *evidence.Evidence) { e.Node = nil },
		`if "ovn-dchp" is not the daemon's --plugin-type, correct type`: func(e *evidence.Evidence) {
			e.NADConfig = strings.Replace(lan, e.PluginType, "ovn-dchp", 1)
			e.PluginType = "ovn-dchp"
			e.Node = nil
		},
		"correct the network selection": func(e *evidence.Evidence) {
			failing(e, "", `pod default/web: network selection of default/lan: unknown field "ip": did you mean "ips"?`)
		},
		"correct the annotation or the network": func(e *evidence.Evidence) {
			failing(e, "", `pod default/web: annotation ovn-dhcp-ipam/trunks: NIC "lan": only a VM can have a trunk`)
			e.Node.Add.InvalidConfig = true
		},
	} {
		e := healthy()
		change(e)
		if stop := tracerow.Stop(Diagnose(now, *e)); stop == nil || !strings.HasPrefix(stop.Remedy, want) {
			t.Errorf("stopped at %+v, want the remedy %q", stop, want)
		}
	}
}

// TestOtherStandardTypeIsSuspected checks the remedy for a NAD that was written for another form of installation.
func TestOtherStandardTypeIsSuspected(t *testing.T) {
	e := healthy()
	e.NADConfig = strings.Replace(lan, e.PluginType, "ovn-dhcp", 1)
	e.PluginType = "ovn-dhcp"
	e.Node = nil
	if stop := tracerow.Stop(Diagnose(now, *e)); stop == nil || !strings.Contains(stop.Remedy, `--plugin-type with the network's type, "ovn-dhcp"`) {
		t.Errorf("stopped at %+v", stop)
	}
}

// TestSelectionIsBlamedByData checks that the words of an error don't count if the node daemon says what is to blame.
func TestSelectionIsBlamedByData(t *testing.T) {
	for message, invalid := range map[string]bool{"reworded": true, `unknown key "network selection"`: false} {
		e := healthy()
		failing(e, "", message)
		e.Node.Add.InvalidSelection = &invalid
		if stop := tracerow.Stop(Diagnose(now, *e)); stop == nil || strings.HasPrefix(stop.Remedy, "correct the network selection") != invalid {
			t.Errorf("error %q: stopped at %+v", message, stop)
		}
	}
}
