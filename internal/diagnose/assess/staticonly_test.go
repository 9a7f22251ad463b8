// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestStaticOnly checks that no finding blames a DHCP server on a network that has none.
func TestStaticOnly(t *testing.T) {
	guest := func(addrs, state string) func(*evidence.Evidence) {
		return func(e *evidence.Evidence) {
			e.Subject.Labels = map[string]string{"kubevirt.io": "virt-launcher"}
			e.Subject.Annotations["kubevirt.io/domain"] = "vm1"
			e.Subject.Annotations[podnet.Annotation] = `{"default/lan":{"ip_addresses":[` + addrs +
				`],"mac_address":"7e:c9:bb:84:00:55","ipam_mode":"dhcp","dhcp":{"state":"` + state + `","static_only":true}}}`
		}
	}
	address := `"` + healthy().Node.Address.String() + `"`
	for name, test := range map[string]struct {
		change  func(*evidence.Evidence)
		verdict Verdict
		text    string
	}{
		"guest with an address":    {guest(address, podnet.StateBound), OK, "is configured in the guest"},
		"guest without an address": {guest("", podnet.StateOpen), Warning, "no accepted static address"},
		"pod with an old lease":    {func(*evidence.Evidence) {}, Warning, "has become static"},
		"pod without an address":   {func(e *evidence.Evidence) { delete(e.Subject.Annotations, podnet.Annotation) }, Failed, "the pod has no static IPv4 address"},
	} {
		e := healthy()
		e.NADConfig = strings.Replace(lan, `"type":"dhcp"`, `"type":"dhcp","ipv4":"static"`, 1)
		e.Node.Address, e.Node.Servers = netip.Prefix{}, evidence.Servers{}
		test.change(e)
		for _, f := range Diagnose(now, *e) {
			if f.Place == "lease" && (f.Verdict != test.verdict || !strings.Contains(f.Evidence, test.text)) {
				t.Errorf("%s: got %+v, want %s and %q", name, f, test.verdict, test.text)
			}
			if strings.Contains(f.Evidence+f.Remedy, "DHCP server") || f.Place == finding.PlaceServer && f.Verdict != OK {
				t.Errorf("%s: %+v blames a DHCP server", name, f)
			}
		}
		for _, p := range Packets(*e) {
			if p.Name == "DHCPINFORM" {
				t.Errorf("%s: the packets include a DHCPINFORM", name)
			}
		}
	}
}
