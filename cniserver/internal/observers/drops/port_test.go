// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package drops

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/droprules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/sampler"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func packetTo(source, destination, protocol string) sampler.Sample {
	return sampler.Sample{SourceMAC: ownMAC, Protocol: protocol, Source: netip.MustParseAddr(source), Destination: netip.MustParseAddr(destination)}
}

// remedyIfFree returns the remedy in the node's answer if no other host answers.
func remedyIfFree(d evidence.Drop) string {
	holders := map[netip.Addr]string{}
	for _, addr := range droprules.AddressesToCheck([]evidence.Drop{d}) {
		holders[addr] = ""
	}
	return droprules.DescribeDrop(d, holders).Remedy
}

func TestReasonsAndRemedies(t *testing.T) {
	const otherMAC, virtualMAC = "02:00:00:00:00:08", "00:00:5e:00:01:33"
	pod := port{addrs: portaddr.List{{Prefix: netip.MustParsePrefix("192.0.2.7/24"), Phase: portaddr.Confirmed}}}
	pod.MAC = ownMAC
	guest := pod
	guest.VM = "vm"
	guest.Watched = &state.GuestPort{}
	learnOff := guest
	learnOff.Watched = nil
	chooser := guest
	chooser.Watched = &state.GuestPort{}
	chooser.Watched.State.Chooses = true
	appliance := guest
	grant := podnet.Privileges{Stations: 1, VirtualMACs: []string{virtualMAC}, RoutedPrefixes: []netip.Prefix{allIPv4}}
	appliance.Static = &podnet.Static{Appliance: &podnet.Appliance{All: true}, Grant: &podnet.Grant{Appliance: &podnet.ApplianceGrant{Privileges: grant}}}
	appliance.ovnVersion = "25.03.0"
	onNewOVN := appliance
	onNewOVN.ovnVersion = "26.03.1"
	withIPv6 := func(p port, ovnVersion string) port {
		p.IPv6 = &state.IPv6{}
		p.ovnVersion = ovnVersion
		p.addrs = portaddr.List{
			{Prefix: netip.MustParsePrefix("2001:db8::7/64"), Phase: portaddr.Confirmed},
			{Prefix: netip.MustParsePrefix("fe80::7/64"), Phase: portaddr.Confirmed},
		}
		return p
	}
	discovery := func(protocol, named string) sampler.Sample {
		return sampler.Sample{SourceMAC: ownMAC, Protocol: protocol, Source: netip.MustParseAddr("fe80::7"), ARPSenderMAC: named}
	}
	from := func(mac, source string) sampler.Sample {
		return sampler.Sample{SourceMAC: mac, Source: netip.MustParseAddr(source)}
	}
	arp := func(source, named string) sampler.Sample {
		return sampler.Sample{SourceMAC: ownMAC, Protocol: sampler.ARP, Source: netip.MustParseAddr(source), ARPSenderMAC: named}
	}
	for name, c := range map[string]struct {
		port   port
		sample sampler.Sample
		reason dropreason.Reason
		remedy string
	}{
		"own address":              {pod, packetFrom("192.0.2.7"), "", ""},
		"link-local IPv6":          {guest, packetTo("fe80::1", "ff02::fb", "UDP"), "", ""},
		"Windows without a lease":  {guest, arp("169.254.3.4", ""), "", ""},
		"a bridge's MLD":           {guest, from(otherMAC, "::"), "", ""},
		"a bridge's STP":           {guest, sampler.Sample{SourceMAC: otherMAC, DestinationMAC: "01:80:c2:00:00:00"}, "", ""},
		"learn: all":               {chooser, packetFrom("192.0.2.30"), "", ""},
		"routed":                   {appliance, packetFrom("10.0.0.1"), "", ""},
		"CARP on new OVN":          {onNewOVN, arp("192.0.2.7", virtualMAC), "", ""},
		"CARP":                     {appliance, arp("192.0.2.7", virtualMAC), dropreason.VirtualMACInARP, "upgrade OVN"},
		"CARP without a grant":     {guest, arp("192.0.2.7", virtualMAC), dropreason.VirtualMAC, "grant it virtualMACs"},
		"VRRP over IPv6":           {pod, from(virtualMAC, "fe80::1"), dropreason.VirtualMAC, "use_vmac"},
		"CARP for another address": {onNewOVN, arp("192.0.2.30", virtualMAC), dropreason.ForeignAddress, "virtual-ips"},
		"PPPoE":                    {guest, sampler.Sample{SourceMAC: ownMAC}, dropreason.OtherProtocol, "portSecurity: Audit"},
		"QEMU's RARP":              {guest, sampler.Sample{SourceMAC: ownMAC, Protocol: sampler.RARP}, "", ""},
		"an untranslated RST":      {guest, sampler.Sample{SourceMAC: ownMAC, Protocol: sampler.TCPEnd, Source: netip.MustParseAddr("172.17.0.2")}, "", ""},
		"NLB":                      {guest, arp("192.0.2.30", "03:bf:c0:00:02:1e"), dropreason.ForeignMACInARP, "static ARP entry"},
		"tag":                      {guest, sampler.Sample{SourceMAC: ownMAC, Tagged: true, VLAN: 20}, dropreason.VLANTag, `"vlanID": 20`},
		"nested VM":                {guest, from(otherMAC, "0.0.0.0"), dropreason.ForeignMAC, `"stations":1`},
		"macvlan in a pod":         {pod, from(otherMAC, "0.0.0.0"), dropreason.ForeignMAC, "portSecurity: Audit"},
		"static station":           {appliance, from(otherMAC, "192.0.2.30"), dropreason.UnknownStation, "by DHCP"},
		"a router as neighbor":     {appliance, packetFrom("192.0.2.30"), dropreason.ForeignAddress, "virtual-ips"},
		"a router's ARP":           {appliance, arp("10.0.0.1", ""), dropreason.ForeignAddress, "arp_announce"},
		"ARP without a prefix":     {pod, arp("10.0.0.1", ""), dropreason.ForeignAddress, "routedPrefixes"},
		"learn: off":               {learnOff, packetFrom("192.0.2.30"), dropreason.ForeignAddress, `"learn": "auto"`},
		"IPv6 with learn: off":     {learnOff, packetFrom("2001:db8::1"), dropreason.AddressFamily, `"learn": "auto"`},
		"forwarded":                {pod, packetFrom("10.0.0.1"), dropreason.Forwarded, "routedPrefixes"},
		"global IPv6":              {guest, packetFrom("2001:db8::1"), dropreason.AddressFamily, `"ipv6": "auto"`},

		"link-local peer":            {pod, packetTo("fe80::1", "fe80::2", "UDP"), dropreason.AddressFamily, `"ipv6": "auto"`},
		"search for such a peer":     {pod, packetTo("fe80::1", "ff02::1:ff00:2", sampler.Solicitation), dropreason.AddressFamily, `"ipv6": "auto"`},
		"upkeep of a neighbor":       {pod, packetTo("fe80::1", "fe80::2", sampler.Solicitation), "", ""},
		"derived link-local address": {withIPv6(pod, ""), packetFrom("fe80::ff:fe00:7"), "", ""},
		"learned link-local address": {withIPv6(guest, ""), packetFrom("fe80::7"), "", ""},
		"a virtual MAC's link-local": {withIPv6(appliance, ""), from(virtualMAC, "fe80::200:5eff:fe00:133"), "", ""},
		"a bridge's link-local":      {withIPv6(guest, ""), from(otherMAC, "fe80::1"), "", ""},
		"other link-local address":   {withIPv6(pod, ""), packetFrom("fe80::1"), dropreason.ForeignAddress, "send from fe80::ff:fe00:7"},
		"forged advertisement":       {withIPv6(pod, ""), discovery(sampler.Advertisement, otherMAC), dropreason.ForeignMACInARP, "in neighbor discovery"},
		"VRRP's advertisement":       {withIPv6(appliance, "25.03.0"), discovery(sampler.Advertisement, virtualMAC), dropreason.VirtualMACInARP, "send neighbor discovery"},
		"VRRP with a backport":       {withIPv6(appliance, "25.03.3-4.el9"), discovery(sampler.Advertisement, virtualMAC), "", ""},
		"solicitation on 24.09.3":    {withIPv6(pod, "24.09.3"), discovery(sampler.Solicitation, otherMAC), "", ""},
		"solicitation on 25.03.2":    {withIPv6(pod, "25.03.2"), discovery(sampler.Solicitation, otherMAC), "", ""},
		"solicitation on 24.03.10":   {withIPv6(pod, "24.03.10"), discovery(sampler.Solicitation, otherMAC), dropreason.ForeignMACInARP, "own MAC"},
		"solicitation on 26.03.0":    {withIPv6(pod, "26.03.0"), discovery(sampler.Solicitation, otherMAC), dropreason.ForeignMACInARP, "own MAC"},
	} {
		got := c.port.reasonFor(c.sample)
		if got != c.reason {
			t.Errorf("%s: the reason is %q, want %q", name, got, c.reason)
		}
		if got == "" {
			continue
		}
		facts := c.port.factsOf(time.Now(), got, &record{samples: []sampler.Sample{c.sample}})
		drop := evidence.Drop{Reason: string(got), Samples: []evidence.Frame{evidence.Frame(c.sample)}, Facts: facts}
		if remedy := remedyIfFree(drop); !strings.Contains(remedy, c.remedy) {
			t.Errorf("%s: the remedy %q lacks %q", name, remedy, c.remedy)
		}
	}
}
