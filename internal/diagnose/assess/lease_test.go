// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func asksInVain(e *evidence.Evidence) {
	const problem = `"node_problems":{"problems":[{"reason":"DHCPNoLease","message":"x","dhcp":{"since":"2026-01-02T03:00:00Z"}}]},`
	e.Subject.Annotations[podnet.Annotation] = strings.Replace(e.Subject.Annotations[podnet.Annotation], `"dhcp":`, problem+`"dhcp":`, 1)
}

func TestServerThatMayIgnoreTheTestIsNotCalledDown(t *testing.T) {
	pod := healthy().Subject
	annotation, err := sitereport.Report{Verdict: sitereport.Reachable}.Write(pod.Annotations[podnet.Annotation], "default/lan")
	if err != nil {
		t.Fatal(err)
	}
	pod.Annotations[podnet.Annotation] = annotation
	for test, want := range map[entryproblem.ServerTest]string{entryproblem.ServerSilent: "server-down no-address", entryproblem.ServerFellSilent: finding.ServerDown.Name} {
		p := entryproblem.Problem{Reason: podevent.DHCPRenewalUnanswered, DHCP: entryproblem.DHCPHistory{Since: now, ServerTest: test}}
		if got := causeNamesOf(Recorded(Record{Pod: pod, NADKey: "default/lan", NodeProblems: []entryproblem.Problem{p}})[0]); got != want {
			t.Errorf("%s: got the cause %s, want %s", test, got, want)
		}
	}
}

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
		if got := fmt.Sprint(diagnose(now, *e)); !strings.Contains(got, test.want) || strings.Contains(got, test.untrue) {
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
		for _, f := range diagnose(now, *e) {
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
		var stop Row
		if f := Stop(diagnose(now, *e)); f != nil {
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
		cutOff(e)
		e.Controller.Port.Addresses = []string{"7e:c9:bb:84:00:55 2001:db8::5"}
		findings := diagnose(now, *e)
		var stop Row
		if f := Stop(findings); f != nil {
			stop = *f
		}
		if text := textOf(findings); stop.Place != want || !strings.Contains(text, "while the network had IPv4") {
			t.Errorf("with %s: want the cause, and a stop at %q, got:\n%s", addrs, want, text)
		}
	}
}
