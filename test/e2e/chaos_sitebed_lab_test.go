// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/oracle"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// labBed is a generated site in a lab. Its worldNode gets the fault.
type labBed struct {
	worldNode
	site      oracle.Site
	workloads map[podNetwork]oracle.Workload
	vlan      siteVLAN
	// filters counts the nftables tables of dropAtSite.
	filters int
	// server is the site's DHCP server for untagged frames.
	server    *lab.DHCPServer
	newcomers []*newcomer
	// answering has the network namespaces of the workloads that may share an address, or have another one than is reserved.
	answering map[string]string
}

// podNetwork names an attachment.
type podNetwork struct{ pod, network string }

func buildSite(t *testing.T, s oracle.Site) *labBed {
	o := site.Options{Lab: lab.Options{Nodes: s.NodeCount()}}
	if s.Fault == oracle.NorthdDead || s.Fault == oracle.NorthdDies {
		keepSetup(t, "the fault is that of the only ovn-northd")
	}
	o.NodeArgs = append([]string{fmt.Sprint("--max-frame-rate=", s.Settings.FrameCap)}, metricsArgs...)
	if s.Family != oracle.IPv6 {
		o.Lab.DNSMasqArgs = scopeArgs(s, 0)
		o.ControllerArgs = []string{"--static-ranges", siteGrants(s)}
	}
	if s.Suppresses {
		o.Lab.Fabric = lab.FabricSwallowing
	}
	b := &labBed{worldNode: worldNode{newWorld(t, o), 0}, site: s, workloads: map[podNetwork]oracle.Workload{}}
	b.server = b.Lab.DHCP
	b.answering = map[string]string{}
	b.prioritizeOVS()
	for _, subnet := range s.Subnets {
		b.addSubnet(subnet)
	}
	if s.Settings.HasRelay {
		b.moveServerBehindRelay()
	}
	switch s.Family {
	case oracle.DualStack:
		b.addSubnet(oracle.Subnet{Prefix: oracle.Prefix6, Gateway: oracle.OrdinaryGateway})
		b.setIPAM(podnet.IPAM{IPv6: podnet.IPv6Auto})
	case oracle.IPv6:
		b.setIPAM(podnet.IPAM{IPv4: podnet.IPv4Off, IPv6: podnet.IPv6Auto})
	}
	b.apply(policyYAML("deny", fmt.Sprintf("{podSelector: {matchLabels: {kind: %s}}, policyTypes: [Ingress, Egress], ingress: [{}]}", oracle.DeniedPod)))
	b.startWorkloads()
	return b
}

// moveServerBehindRelay makes the server's host the relay. The gateway passes renewals on to it.
func (b *labBed) moveServerBehindRelay() {
	relay, err := b.Lab.StartRelay(b.t.Context())
	b.must(err)
	b.server, err = relay.StartDnsmasq(b.t.Context(), scopeArgs(b.site, 0)...)
	b.must(err)
	b.runScript(gatewayNetns(b.site.Subnets[0]), "sysctl -qw net.ipv4.ip_forward=1; ip route add %s via %s", relay.Subnet, b.Lab.Phys.Gateway)
}

// scopeArgs returns dnsmasq's arguments for the subnets of a VLAN. The leases that nobody uses end during the test.
func scopeArgs(s oracle.Site, vlan int) (args []string) {
	if s.Settings.OnlyReserved {
		args = []string{"--dhcp-ignore=tag:!known"}
	}
	if s.Fault.HasSecondServer() { // The newcomers take the first offer.
		args = append(args, "--dhcp-reply-delay=tag:newcomer,1")
	}
	for i, subnet := range s.Subnets {
		if subnet.VLAN != vlan {
			continue
		}
		router := fmt.Sprintf("--dhcp-option=tag:subnet%d,option:router", i)
		if subnet.Router().IsValid() {
			router += "," + subnet.Router().String()
		}
		args = append(args, router, fmt.Sprintf("--dhcp-range=%s,static,255.255.255.0", subnet.Addr()))
		reserve := func(h oracle.Host, further ...string) {
			args = append(args, fmt.Sprintf("--dhcp-host=%s,set:subnet%d,%s,%s", h.MAC, i, h.Addr, strings.Join(further, ",")))
		}
		for _, w := range slices.Concat(s.Workloads, s.Newcomers) {
			switch {
			case w.Subnet != subnet:
				continue
			case s.IsCloned(w):
				reserve(w.NIC, "id:"+clonedClientID, "12h")
			case w.UsesLease():
				reserve(w.NIC, "12h")
			default:
				reserve(w.NIC, "2m")
			}
			if station, ok := w.Station(); ok {
				reserve(station, "12h")
			}
		}
	}
	for _, w := range s.Newcomers {
		args = append(args, fmt.Sprint("--dhcp-mac=set:newcomer,", w.NIC.MAC))
	}
	return args
}

// siteGrants returns the value of --static-ranges that the site's workloads need.
func siteGrants(s oracle.Site) string {
	grants := "- {network: lan, namespaces: [default], stations: 1}"
	for _, w := range s.Workloads {
		if w.Kind != oracle.StaticPod && w.Kind != oracle.StaticGuest {
			continue
		}
		fields := fmt.Sprintf("range: %s, subnet: %s, adopt: %t", w.Hosts[0].Addr, w.Subnet.Prefix, w.Kind == oracle.StaticGuest)
		if w.Subnet.Router().IsValid() {
			fields += ", gateway: " + w.Subnet.Router().String()
		}
		grants += "\n- {network: lan, namespaces: [default], " + fields + "}"
	}
	return grants
}

func (b *labBed) addSubnet(subnet oracle.Subnet) {
	switch {
	case subnet.VLAN != 0:
		b.vlan = b.addSiteVLAN(byte(subnet.VLAN), scopeArgs(b.site, subnet.VLAN)...)
	case subnet.Addr().Is4():
		b.runInPhys(fmt.Sprintf("ip address replace %s dev br0", subnet.OnLink(subnet.Host(oracle.ServerHost).Addr)))
	}
	b.addHost(clientNetns(subnet), subnet, oracle.ClientHost)
	if subnet.IsRouted() {
		b.addGateway(subnet)
	}
}

func clientNetns(subnet oracle.Subnet) string  { return "client-" + subnet.Addr().String() }
func gatewayNetns(subnet oracle.Subnet) string { return "gateway-" + subnet.Addr().String() }

// addHost connects the n-th host of a subnet in a new network namespace.
func (b *labBed) addHost(netns string, subnet oracle.Subnet, n byte) {
	h := subnet.Host(n)
	device := "eth0"
	b.must(b.Lab.JoinPhys(b.t.Context(), b.addNetns(netns), device))
	b.runScript(netns, "sysctl -qw net.ipv6.conf.eth0.accept_ra=0 net.ipv6.conf.eth0.accept_dad=0; ip link set eth0 address %s up", h.MAC)
	b.runIn(netns, "ethtool", "-K", device, "tx", b.Lab.TxOffload())
	if subnet.VLAN != 0 {
		var err error
		device, err = b.Lab.AddVLAN(b.t.Context(), netns, device, subnet.VLAN)
		b.must(err)
	}
	b.runScript(netns, "ip address add %s dev %s", subnet.OnLink(h.Addr), device)
}

// addAnycastScript adds the virtual addresses of an anycast gateway, as a leaf with Linux does.
const addAnycastScript = `
sysctl -qw net.ipv4.conf.all.arp_ignore=1 net.ipv4.conf.all.rp_filter=0
ip link add anycast link eth0 address %s up type macvlan mode private
ip address add %s dev anycast metric 1024`

func (b *labBed) addGateway(subnet oracle.Subnet) {
	netns := gatewayNetns(subnet)
	gateway := subnet.Host(oracle.GatewayHost)
	own := byte(oracle.GatewayHost)
	if subnet.Gateway == oracle.AnycastGateway {
		own = oracle.LeafHost
	}
	b.addHost(netns, subnet, own)
	b.runScript(netns, "sysctl -qw net.ipv4.conf.all.arp_announce=2 net.ipv6.conf.all.forwarding=1; ip address add %s dev lo", subnet.Remote())
	switch subnet.Gateway {
	case oracle.SmallGateway:
		b.dropAtSite(fmt.Sprintf("ether daddr %s meta length > %d", gateway.MAC, oracle.SmallMTU))
	case oracle.PinglessGateway:
		b.ignorePings(subnet, 0)
	case oracle.AnycastGateway:
		b.runScript(netns, addAnycastScript, gateway.MAC, subnet.OnLink(gateway.Addr))
		b.dropAtSite("arp saddr ip 0.0.0.0 arp daddr ip " + gateway.Addr.String())
	}
	if subnet.Addr().Is6() {
		_, err := b.Lab.StartDnsmasqIn(b.t.Context(), netns, "eth0", "--enable-ra", "--dhcp-range=::,constructor:eth0,ra-only,64,1h", "--ra-param=eth0,10,1800")
		b.must(err)
	}
}

func (b *labBed) runScript(netns, format string, args ...any) {
	b.t.Helper()
	b.runIn(netns, "sh", "-ec", fmt.Sprintf(format, args...))
}

// dropAtSite makes the site's switch drop the frames that have any of the matches, on all ports.
func (b *labBed) dropAtSite(matches ...string) (undo func()) {
	b.filters++
	table := fmt.Sprint("bridge site", b.filters)
	b.runInPhys(fmt.Sprintf("nft 'table %s { chain c { type filter hook postrouting priority 0; %s drop; }; }'", table, strings.Join(matches, " drop; ")))
	return func() { b.runInPhys("nft delete table " + table) }
}

// ignorePings drops the echo requests to a subnet's gateway that are longer than a size.
func (b *labBed) ignorePings(subnet oracle.Subnet, size int) (undo func()) {
	match := fmt.Sprintf("ether daddr %s meta length > %d ", subnet.Host(oracle.GatewayHost).MAC, size)
	return b.dropAtSite(match+"icmp type echo-request", match+"icmpv6 type echo-request")
}

// addRemoteRoute lets a workload reply to the client beyond its gateway, once it has its address.
func (b *labBed) addRemoteRoute(netns string, subnet oracle.Subnet, own netip.Addr) {
	b.eventually(func() string {
		if b.runIn(netns, "ip", "address", "show", "to", own.String()) == "" {
			return fmt.Sprintf("%s lacks %s: %s", netns, own, b.runIn(netns, "ip", "-brief", "address"))
		}
		return ""
	})
	if subnet.IsRouted() {
		b.runScript(netns, "ip route add %s via %s", subnet.Remote(), subnet.Router())
	}
}

func (b *labBed) ForgetNeighbors() {
	for _, subnet := range b.site.Subnets {
		b.runIn(clientNetns(subnet), "ip", "neighbor", "flush", "all")
	}
}

func (b *labBed) Passes(p oracle.Ping) bool {
	if netns, ok := b.answering[p.Workload]; ok {
		return b.isAnsweredIn(netns, p)
	}
	return b.isAnswered(p)
}

// isAnsweredIn pings the address that a workload really has. The reply must be its own.
func (b *labBed) isAnsweredIn(netns string, p oracle.Ping) bool {
	p.To = b.addressIn(netns)
	if !p.To.IsValid() {
		return false
	}
	before := b.echoRepliesOf(netns)
	return b.isAnswered(p) && b.echoRepliesOf(netns) != before
}

// globalIPv4 captures an address in the output of "ip address".
var globalIPv4 = regexp.MustCompile(`inet ([\d.]+)/.* scope global`)

// addressIn returns the IPv4 address in a network namespace, or the zero Addr if that has none or doesn't exist yet.
func (b *labBed) addressIn(netns string) netip.Addr {
	out, _ := b.Lab.InNetns(b.t.Context(), netns, "ip", "-4", "address").Output()
	match := globalIPv4.FindSubmatch(out)
	if match == nil {
		return netip.Addr{}
	}
	return netip.MustParseAddr(string(match[1]))
}

// echoRepliesOf returns the counter of the echo replies that a network namespace has sent.
func (b *labBed) echoRepliesOf(netns string) string {
	const script = `/^Icmp:/ { for (i = 1; i <= NF; i++) if ($i == "OutEchoReps") column = i; count = $column } END { print count }`
	out, err := b.Lab.InNetns(b.t.Context(), netns, "awk", script, "/proc/net/snmp").Output()
	if err != nil {
		b.t.Errorf("count the echo replies of %s: %v", netns, err)
	}
	return string(out)
}

func (b *labBed) isAnswered(p oracle.Ping) bool {
	netns := clientNetns(p.Subnet)
	args := unfragmentedPing(p.To, p.Size)
	if p.IsRemote {
		netns = gatewayNetns(p.Subnet)
		args = append(args, "-I", p.Subnet.Remote().String())
	}
	_, err := b.runPing(netns, "-w4", args)
	return err == nil
}
