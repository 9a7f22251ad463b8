// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lookup

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestParseAddress(t *testing.T) {
	for want, texts := range map[string]string{
		"0a:58:0a:01:02:03": "0A:58:0A:01:02:03 0A-58-0A-01-02-03 0a58.0a01.0203 0a58-0a01-0203 0a580a-010203 a:58:a:1:2:3 0A580A010203",
		"10.1.2.3":          "10.1.2.3 10.1.2.3/24 ::ffff:10.1.2.3",
		"fe80::a":           "FE80:0::A fe80::a%12 fe80::a/64",
		"":                  "web 10.1.2 10.1.2.300 10.1.2.3:80 0a:58:0a:01:02 0a:58-0a:01:02:03 0a58.0a01.020 0a:58:0a:01:02:0g :::::",
	} {
		for text := range strings.FieldsSeq(texts) {
			if got, err := ParseAddress(text); (err != nil) != (want == "") || err == nil && got.String() != want {
				t.Errorf("ParseAddress(%q) = %v, %v; want %q", text, got, err, want)
			}
		}
	}
}

func TestParsePastedAddress(t *testing.T) {
	for want, texts := range map[string][]string{
		"00:50:56:0a:bc:0d": {"0100.5056.0abc.0d", "01:00:50:56:0a:bc:0d", "1:0:50:56:a:bc:d", "010050560abc0d", "00 50 56 0A BC 0D", "00–50–56–0a–bc–0d\r"},
		"10.1.2.3":          {" 10.1.2.3\r\n", "10.1.2.3(Preferred) ", "10.1.2.3 (préféré)", "\ufeff10.1.2.3\u00a0", "(10.1.2.3)", `"10.1.2.3",`, "“10.1.2.3”", "10.1.2.3.", "１０.1.2.3"},
		"10.1.2.0":          {"10.1.2.0/16", "10.1.2.0/31", "10.1.2.0/32"},
		"fe80::a":           {"fe80::a%12(Preferred)", "[fe80::a]"},
		"1:0:50:56:a:b:c:d": {"01:00:50:56:0a:0b:0c:0d"},
		"":                  {"", "ff00.5056.0abc.0d", "0100.5056.0abc.d", "10.1.2.0/24", "010.001.002.003", "10.1.2.3 10.1.2.4", "10.1.2.3 (10.1.2.4)", "10.1.2.3-9", "10.1.2.3 4"},
	} {
		for _, text := range texts {
			if got, err := ParseAddress(text); (err != nil) != (want == "") || err == nil && got.String() != want {
				t.Errorf("ParseAddress(%q) = %v, %v; want %q", text, got, err, want)
			}
		}
	}
}

func FuzzParseAddress(f *testing.F) {
	f.Add("0a58.0a01.0203")
	f.Add("fe80::1%eth0")
	f.Fuzz(func(t *testing.T, text string) {
		a, err := ParseAddress(text)
		if err != nil {
			return
		}
		if again, err := ParseAddress(a.String()); err != nil || again != a || a.IP.IsValid() == (a.MAC != "") {
			t.Errorf("%q is %+v, and then %+v, %v", text, a, again, err)
		}
	})
}

func TestRelationToAddress(t *testing.T) {
	ip := netip.MustParseAddr
	prefix := netip.MustParsePrefix
	r := assess.Record{Pod: &corev1.Pod{}, Entry: podnet.Entry{
		MAC:      net.HardwareAddr{2, 0, 0, 0, 0, 1},
		Addrs:    []netip.Prefix{prefix("10.0.0.1/24"), prefix("fd00::1/64"), prefix("fd00::2/64"), prefix("fd00::3/64")},
		DHCP:     podnet.DHCPStatus{State: podnet.StateBound, Former: ip("10.0.0.2"), Source: netip.IPv4Unspecified()},
		Static:   &podnet.Static{Addrs: []netip.Addr{ip("fd00::2")}, Virtual: []netip.Addr{ip("10.0.0.3")}, Grant: &podnet.Grant{}},
		Adoption: &podnet.Adoption{Granted: []podnet.AdoptedAddress{{Addr: prefix("10.0.0.4/24")}}, Rejected: []podnet.RejectedClaim{{Addr: ip("10.0.0.5")}}},
		Claims:   podnet.Claims{Addrs: []netip.Addr{ip("10.0.0.6")}},
		Stations: []podnet.Station{{MAC: "02:00:00:00:00:07", Addr: prefix("10.0.0.7/24")}},
	}}
	r.PortProblems = []entryproblem.Problem{{Reason: podevent.AddressInUse, Fact: podevent.Fact{Address: ip("fd00::3")}}}
	r.Audit.Report = &audit.Report{
		MACs:     []string{"02:00:00:00:00:08"},
		Findings: map[string]audit.Violation{podevent.PortSecurityDropped: {Samples: []audit.Sample{{Frame: audit.Frame{Source: ip("10.0.0.9"), Destination: ip("10.0.0.10")}}}}},
	}
	for text, want := range map[string]string{
		"10.0.0.1":          "true is the address of",
		"02:00:00:00:00:01": "true is the MAC address of",
		"fe80::ff:fe00:1":   "true is derived from the MAC address of",
		"fd00::1":           "true is an address of",
		"fd00::2":           "true is a static address of",
		"fd00::3":           "false was rejected for",
		"10.0.0.2":          "false was earlier leased to",
		"10.0.0.3":          "true is a virtual IP of",
		"10.0.0.4":          "true was adopted by",
		"10.0.0.5":          "false was rejected for",
		"10.0.0.6":          "false is requested by",
		"10.0.0.7":          "false is used by a nested DHCP client behind",
		"02:00:00:00:00:07": "false is used by a nested DHCP client behind",
		"02:00:00:00:00:08": "false was seen in audit mode in frames from",
		"10.0.0.9":          "false was seen in audit mode in frames from",
		"10.0.0.10":         "false ",
		"0.0.0.0":           "false ",
		"02:00:00:00:00:99": "false ",
	} {
		a, err := ParseAddress(text)
		how, isHeld := relationTo(r, a)
		if got := fmt.Sprint(isHeld, " ", how); err != nil || got != want {
			t.Errorf("%s: got %q, %v; want %q", text, got, err, want)
		}
	}
}
