// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"fmt"
	"net/netip"
	"path"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policyquery"
)

// canonical returns the destination with nothing abbreviated.
func (d destinationArg) canonical() string {
	host := path.Join(d.workload.kind, d.workload.namespace, d.workload.name)
	if d.addr.IsValid() {
		host = strings.TrimSuffix(netip.AddrPortFrom(d.addr, 0).String(), ":0")
	}
	if d.workload.kind == addressKind {
		host = "[" + d.workload.name + "]"
	}
	if d.service.Protocol == policyquery.ICMP {
		return host
	}
	return fmt.Sprintf("%s:%d/%s", host, d.service.Port, d.service.Protocol)
}

var validDestinations = map[string]string{
	"vm/db:5432":             "vm/db:5432/TCP",
	"vmi/shop/db:53/udp":     "vm/shop/db:53/UDP",
	" 192.0.2.1:80\r":        "192.0.2.1:80/TCP",
	"192.0.2.1(Preferred)":   "192.0.2.1",
	"192.0.2.1/24:53/udp":    "192.0.2.1:53/UDP",
	"0100.5056.0abc.0d:80":   "[0100.5056.0abc.0d]:80/TCP",
	"web":                    "pod/web",
	"pod/udp:65535/SCTP":     "pod/udp:65535/SCTP",
	"192.0.2.1":              "192.0.2.1",
	"[::ffff:192.0.2.1]:1":   "192.0.2.1:1/TCP",
	"2001:db8::1:80":         "[2001:db8::1:80]",
	"[2001:db8::1]:443/sctp": "[2001:db8::1]:443/SCTP",
}

func TestParseDestination(t *testing.T) {
	for text, want := range validDestinations {
		if got, err := parseDestination(text); err != nil || got.canonical() != want {
			t.Errorf("%q gives %s, %v; want %s", text, got.canonical(), err, want)
		}
	}
	for text, want := range map[string]string{
		"":                   "is not TYPE/NAME",
		"vm/db:":             `port ""`,
		"vm/db:0":            `port "0"`,
		"vm/db:65536":        `port "65536"`,
		"vm/db:http":         `port "http"`,
		"vm/db:1/icmp":       `protocol "icmp"`,
		"svc/db:80":          `resource type "svc"`,
		"192.0.2.300:80":     "is not an IP address",
		"192.0.2.0/24":       "is not an IP address",
		"pod/../x":           "is not an IP address, or the name",
		"2001:db8::1:53/udp": "[2001:db8::1]:443",
		"[2001:db8::1]80":    "must be HOST",
		"[web]:80":           "must be HOST",
		"224.0.0.18":         "must be a unicast address",
		"2001:db8::1%net1":   "without a zone",
	} {
		if _, err := parseDestination(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q gives the error %v, want %q", text, err, want)
		}
	}
}

func FuzzParseDestination(f *testing.F) {
	for text := range validDestinations {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		d, err := parseDestination(text)
		if err != nil {
			return
		}
		if d.addr.IsValid() == (d.workload.name != "") || (d.service.Port == 0) != (d.service.Protocol == policyquery.ICMP) {
			t.Fatalf("%q gives %+v", text, d)
		}
		if again, err := parseDestination(d.canonical()); err != nil || again != d {
			t.Fatalf("%q gives %+v, but %q gives %+v, %v", text, d, d.canonical(), again, err)
		}
	})
}
