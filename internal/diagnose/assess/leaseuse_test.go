// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestGuestWithoutLeaseInForce(t *testing.T) {
	const identity = `"renewal":{"identity":"0c0161ff"`
	overdue := strings.Replace(open, `"open"`, `"bound","expires":"2020-01-01T00:00:00Z",`+identity+`}`, 1)
	released := strings.Replace(open, `"open"`, `"open","expires":"2099-01-01T00:00:00Z",`+identity+`,"doubted":true}`, 1)
	refused := strings.Replace(lost, `"lost"`, `"lost",`+identity+`}`, 1)
	for name, test := range map[string]struct{ entry, want, untrue string }{
		"overdue":          {overdue, "keeps it while no server answers", "loses its address"},
		"released lease":   {released, "has ended the lease", "at least until"},
		"released address": {released, "whether the guest still uses it", "not yet seen"},
		"stray DISCOVER":   {strings.Replace(released, "doubted", "used", 1), "has begun a new DHCP exchange", "not yet seen"},
		"refused":          {refused, "keeps asking while the guest uses", "restart the guest's"},
		"unknown client":   {lost, "restart the guest's DHCP client", "while the guest uses"},
	} {
		e := healthy()
		e.Subject.Labels = map[string]string{"vm.kubevirt.io/name": "db"}
		e.Subject.Annotations[podnet.Annotation] = test.entry
		if test.entry == overdue {
			e.Node.Servers.Servers = nil
		}
		if got := fmt.Sprint(Diagnose(now, *e)); !strings.Contains(got, test.want) || strings.Contains(got, test.untrue) {
			t.Errorf("%s: want %q without %q in %s", name, test.want, test.untrue, got)
		}
	}
}

func TestUnpluggedNICMissesNoLease(t *testing.T) {
	pod := healthy().Subject
	pod.Annotations[podnet.Annotation] = strings.Replace(lost, `"dhcp":`, `"node_problems":{"problems":[{"reason":"NICUnplugged","advisory":true}]},"dhcp":`, 1)
	networks, _ := podnet.ParseNetworks(pod.Annotations[podnet.Annotation])
	key := networks.Keys()[0]
	e, _, _ := networks.Entry(key)
	if got := Recorded(RecordOf(pod, key, e)); len(got) != 1 || got[0].Reason != "NICUnplugged" {
		t.Errorf("got %v, want only NICUnplugged", got)
	}
}
