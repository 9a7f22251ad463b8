// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/tracerow"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestDiagnoseIPv6Only(t *testing.T) {
	entry := func(addrs string) func(*evidence.Evidence) {
		return func(e *evidence.Evidence) {
			e.Subject.Annotations[podnet.Annotation] = `{"default/lan":{"ip_addresses":[` + addrs +
				`],"mac_address":"7e:c9:bb:84:00:55","ipam_mode":"dhcp","dhcp":{"state":"bound","ipv6":true,"ipv6_only":true}}}`
		}
	}
	for name, test := range map[string]struct {
		change      func(*evidence.Evidence)
		place, text string // where it stops; "" for nowhere
	}{
		"healthy":       {entry(`"2001:db8::5/64"`), "", ""},
		"no address":    {entry(""), "lease", "has lost its IPv6 addresses"},
		"port is stale": {entry(`"2001:db8::6/64"`), "port security", "the annotation has 2001:db8::6"},
		"ADD fails":     {func(e *evidence.Evidence) { failing(e, evidence.StepAcquireIPv6, "no router") }, "lease", "no router"},
	} {
		e := healthy()
		e.NADConfig = strings.Replace(lan, `"type":"dhcp"`, `"type":"dhcp","ipv4":"off","ipv6":"auto"`, 1)
		e.Node.Address, e.Node.Servers = netip.Prefix{}, evidence.Servers{}
		e.Controller.Port.Addresses = []string{"7e:c9:bb:84:00:55 2001:db8::5"}
		test.change(e)
		var stop tracerow.Finding
		if f := tracerow.Stop(Diagnose(now, *e)); f != nil {
			stop = *f
		}
		if stop.Place != test.place || !strings.Contains(stop.Evidence, test.text) {
			t.Errorf("%s: stops at %+v, want %q and %q", name, stop, test.place, test.text)
		}
	}
}

// The gateway can't answer an address that OVN drops, and isn't to blame for that.
func TestIPv4TurnedOffUnderStaticPod(t *testing.T) {
	for addrs, want := range map[string]string{`"10.1.192.20/24"`: "lease", `"10.1.192.20/24","2001:db8::5/64"`: ""} {
		e := healthy()
		e.NADConfig = strings.Replace(lan, `"type":"dhcp"`, `"type":"dhcp","ipv4":"off","ipv6":"auto"`, 1)
		e.Subject.Annotations[podnet.Annotation] = `{"default/lan":{"ip_addresses":[` + addrs +
			`],"mac_address":"7e:c9:bb:84:00:55","ipam_mode":"dhcp","dhcp":{"state":"bound","ipv6":true},"static":{"addresses":["10.1.192.20"]}}}`
		e.Node.Address = netip.MustParsePrefix("10.1.192.20/24")
		e.Node.Gateway.Error = "no reply"
		e.Controller.Port.Addresses = []string{"7e:c9:bb:84:00:55 2001:db8::5"}
		findings := Diagnose(now, *e)
		var stop tracerow.Finding
		if f := tracerow.Stop(findings); f != nil {
			stop = *f
		}
		if text := tracerow.Text(findings); stop.Place != want || !strings.Contains(text, "while the network had IPv4") {
			t.Errorf("with %s: want the cause, and a stop at %q, got:\n%s", addrs, want, text)
		}
	}
}
