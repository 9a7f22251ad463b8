// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Output of ovn-trace, shortened.
const (
	// leaves is from OVN 23.03. An ACL drops the copy of the broadcast that goes to another port.
	leaves = `# arp,reg14=0x1,vlan_tci=0x0000

ingress(dp="lan_ovn_localnet_switch", inport="default.lan_default_web")
-----------------------------------------------------------------------
 0. ls_in_check_port_sec (northd.c:8432): 1, priority 50, uuid 0e9f5956
    reg0[15] = check_in_port_sec();
    next;
25. ls_in_l2_lkup (northd.c:8997): eth.mcast, priority 70, uuid 2f6877a5
    outport = "_MC_flood";
    output;

multicast(dp="lan_ovn_localnet_switch", mcgroup="_MC_flood")
------------------------------------------------------------

    egress(dp="lan_ovn_localnet_switch", inport="default.lan_default_web", outport="default.lan_default_db")
    --------------------------------------------------------------------------------------------------------
         4. ls_out_acl (northd.c:6543): reg0[9] == 1 && (outport == "default.lan_default_db"), priority 2000, uuid 0a7c399e
            drop;

    egress(dp="lan_ovn_localnet_switch", inport="default.lan_default_web", outport="lan_ovn_localnet_port")
    -------------------------------------------------------------------------------------------------------
         9. ls_out_apply_port_sec (northd.c:5777): 1, priority 0, uuid 83d0147c
            output;
            /* output to "lan_ovn_localnet_port", type "localnet" */
`
	portSecurity = `
 0. ls_in_check_port_sec (northd.c:8432): 1, priority 50, uuid 0e9f5956
    reg0[15] = check_in_port_sec();
    next;
 1. ls_in_apply_port_sec (northd.c:8435): reg0[15] == 1, priority 50, uuid f85f7a8d
    drop;
`
	// policy is from OVN 25.03, which doesn't print that it drops the packet.
	policy = `
 0. ls_in_check_port_sec (northd.c:9365): 1, priority 50, uuid 3dd0ea23
    next;

ct_next(ct_state=new|trk)
-------------------------
10. ls_in_acl_action (northd.c:7259): 1, priority 0, uuid 67622122
    reg8[16] = 0;
    next;
18. ls_in_acl_after_lb_eval (northd.c:7072): reg0[9] == 1 && (inport == @a123 && ip), priority 2000, uuid 24b16195
    reg8[17] = 1;
    next;
20. ls_in_acl_after_lb_action (northd.c:7243): reg8[17] == 1, priority 1000, uuid 64fe5594
    reg8[16] = 0;
    reg8[17] = 0;
    reg8[18] = 0;
`
)

func TestPackets(t *testing.T) {
	answered := &evidence.Reply{From: []netip.Addr{netip.MustParseAddr("10.1.192.1")}, MAC: "02:00:00:00:00:aa"}
	silent := &evidence.Reply{Error: "no answer"}
	for name, test := range map[string]struct {
		reply    *evidence.Reply
		followed string
		verdict  Verdict
		text     string
	}{
		"in order":                {answered, leaves, OK, "answered by 10.1.192.1 at 02:00:00:00:00:aa; it leaves OVN through lan_ovn_localnet_port"},
		"in order, no OVN tools":  {answered, "", OK, "answered by 10.1.192.1"},
		"nobody beyond":           {silent, leaves, Failed, "to 10.1.192.1: no answer; it leaves OVN through lan_ovn_localnet_port"},
		"port security":           {silent, portSecurity, Failed, "OVN drops it, in table ls_in_apply_port_sec: reg0[15] == 1"},
		"policy":                  {silent, policy, Failed, "OVN drops it, in table ls_in_acl_after_lb_eval: reg0[9] == 1 && (inport == @a123 && ip)"},
		"silence, no OVN tools":   {silent, "", Unknown, "no answer"},
		"guest":                   {nil, leaves, OK, "not sent; it would leave OVN through lan_ovn_localnet_port"},
		"guest, by a policy":      {nil, policy, Failed, "not sent; OVN drops it"},
		"guest, and no OVN tools": {nil, "", Unknown, "not sent"},
	} {
		t.Run(name, func(t *testing.T) {
			e := healthy()
			e.Node.Gateway = test.reply
			packets := Packets(*e)
			if len(packets) != 3 {
				t.Fatalf("packets: %+v", packets)
			}
			packets[0].Followed = test.followed
			f := packets[0].Finding()
			if f.Place != "ARP request" || f.Verdict != test.verdict || !strings.Contains(f.Evidence, test.text) {
				t.Errorf("got %+v, want %s with %q", f, test.verdict, test.text)
			}
			if test.verdict == Unknown && !strings.Contains(f.Remedy, `ovn-trace --ct=new --ct=new lan_ovn_localnet_switch 'inport == "default.lan_default_web" && eth.src == 7e:c9:bb:84:00:55 && eth.dst == ff:ff:ff:ff:ff:ff && arp.op == 1 && `) {
				t.Errorf("the command is not there: %s", f.Remedy)
			}
		})
	}
	e := healthy()
	e.Subject.Annotations = nil
	if packets := Packets(*e); packets != nil {
		t.Errorf("packets of a pod without an address: %+v", packets)
	}
}

// FuzzWay checks that a packet either leaves OVN through a port that the output names, or is dropped.
func FuzzWay(f *testing.F) {
	for _, output := range []string{leaves, portSecurity, policy} {
		f.Add(output, "lan_ovn_localnet_port")
	}
	f.Fuzz(func(t *testing.T, output, port string) {
		w := parseWay(output, port)
		if w.output != "" && w.dropped != "" || !strings.Contains(output, w.output) || w.remedy() == "" {
			t.Errorf("%+v", w)
		}
	})
}

func TestNextHopFollowsRoutes(t *testing.T) {
	addr, prefix := netip.MustParseAddr, netip.MustParsePrefix
	gateway, router, server := addr("192.0.2.254"), addr("192.0.2.253"), addr("203.0.113.67")
	narrow := podnet.Route{Dest: prefix("203.0.113.0/24"), NextHop: router}
	wide := podnet.Route{Dest: prefix("203.0.0.0/8"), NextHop: gateway}
	for name, test := range map[string]struct {
		gateways         []netip.Addr
		routes, answered []podnet.Route
		want             netip.Addr
	}{
		"no route":           {routes: []podnet.Route{{Dest: prefix("10.0.0.0/8"), NextHop: router}}},
		"longest prefix":     {routes: []podnet.Route{wide, narrow, wide}, want: router},
		"before the default": {gateways: []netip.Addr{gateway}, routes: []podnet.Route{narrow}, want: router},
		"OVN answers":        {answered: []podnet.Route{narrow}, want: router},
		"on the link":        {answered: []podnet.Route{{Dest: narrow.Dest, NextHop: netip.IPv4Unspecified()}}, want: server},
	} {
		a := attachment{entry: podnet.Entry{
			Addrs:    []netip.Prefix{prefix("192.0.2.10/24")},
			Gateways: test.gateways,
			Routes:   test.routes,
			DHCP:     podnet.DHCPStatus{Server: server, Answer: &podnet.Answer{Routes: test.answered}},
		}}
		if got := a.nextHop(); got != test.want {
			t.Errorf("%s: nextHop() = %v, want %v", name, got, test.want)
		}
	}
}

// TestPingIsNotBlamedOnTheCabling has a gateway that has just answered the pod's ARP request.
func TestPingIsNotBlamedOnTheCabling(t *testing.T) {
	for unsent, causes := range map[string]string{UnsentFirewall: "pod-firewall", UnsentAddress: "pod-address", UnsentOther: "", "": "unknown"} {
		e := healthy()
		e.Node.Gateway = &evidence.Reply{From: []netip.Addr{netip.MustParseAddr("10.1.192.1")}, MAC: "02:00:00:00:00:aa"}
		e.Node.Echo = &evidence.Reply{Error: "any wording", Unsent: unsent}
		echo := Packets(*e)[1]
		echo.Followed = leaves
		r := CheckPacket(echo)
		if causeNamesOf(r.Finding) != causes || strings.Contains(r.Advice(), "cabling") || strings.Contains(r.Message(), "leaves OVN") != (unsent == "") {
			t.Errorf("unsent %q: got %+v, want causes %q", unsent, r.Row(), causes)
		}
	}
}
