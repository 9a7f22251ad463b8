// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestInOrderOnlyIfCheckPasses(t *testing.T) {
	for part, place := range map[string]string{
		evidence.PartInterface: "interface", evidence.PartAddress: "interface", evidence.PartPort: "interface", evidence.PartBinding: "binding",
		"": "CNI CHECK", "of a newer daemon": "CNI CHECK",
	} {
		e := healthy()
		e.Node.Check = &evidence.Check{Part: part, Error: "differs"}
		if stop := Stop(diagnose(now, *e)); stop == nil || stop.Place != place || !strings.Contains(stop.Evidence, "differs") {
			t.Errorf("part %q: stops at %+v, want %s", part, stop, place)
		}
	}
	for name, change := range map[string]func(*evidence.Node){
		"no CHECK":  func(n *evidence.Node) { n.Check = nil },
		"no plugin": func(n *evidence.Node) { n.PluginError = "no such file" },
		"ADD under way": func(n *evidence.Node) {
			n.Attached = false
			n.Add = &evidence.Add{Began: now}
		},
	} {
		e := healthy()
		change(e.Node)
		if text := textOf(diagnose(now, *e)); !strings.HasSuffix(text, "nothing has failed\n") {
			t.Errorf("%s:\n%s", name, text)
		}
	}
}

func TestLeaseEnd(t *testing.T) {
	end := now.Add(time.Minute)
	for want, lease := range map[string]*evidence.Lease{", end unknown": nil, ", until " + localTime(end): {Expires: end}} {
		e := healthy()
		e.Subject.Annotations[podnet.Annotation] = strings.Replace(bound, `"state"`, `"expires":"2026-01-01T00:00:00Z","state"`, 1)
		e.Node.Lease = lease
		if text := textOf(diagnose(now, *e)); !strings.Contains(text, want) {
			t.Errorf("want %q:\n%s", want, text)
		}
	}
}

func TestChangeNetwork(t *testing.T) {
	for _, test := range []struct{ owner, setting, want string }{
		{"", "vlanID", "correct vlanID in NetworkAttachmentDefinition default/lan"},
		{"lan", "vlanID", "create it again with the correct spec.network.localnet.vlan"},
		{"lan", "learn", "correct annotation ovn-dhcp-ipam/learn of ClusterUserDefinedNetwork lan"},
		{"lan", "", "annotations of ClusterUserDefinedNetwork lan"},
	} {
		a := &attachment{Evidence: healthy()}
		a.NADOwner = test.owner
		if got := a.changeNetwork(test.setting); !strings.Contains(got, test.want) {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}

func TestSaysHowVFIsUsed(t *testing.T) {
	const exchange = "the virtual function is not borrowed"
	attached, failed := healthy(), healthy()
	attached.Node.VF = exchange
	failing(failed, evidence.StepAcquireLease, "no lease")
	failed.Node.Add.VF = exchange
	failed.Node.Servers.Servers = nil
	for _, e := range []*evidence.Evidence{attached, failed} {
		if text := textOf(diagnose(now, *e)); !strings.Contains(text, exchange) {
			t.Errorf("want %q:\n%s", exchange, text)
		}
	}
}
