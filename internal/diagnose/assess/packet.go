// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Packet is a packet from the pod's interface, and what has become of it.
type Packet struct {
	Name string
	// Command traces the packet through OVN's southbound database: see ovn-trace(8).
	Command []string
	// Followed is the output of the command, "" if it could not be run.
	Followed string

	reply  *evidence.Reply // nil if it was not sent
	to     string
	course course
	// isLinkSound says that another packet of the same trace was answered.
	isLinkSound bool
	// isTraceOff says that the node sends no packet, because its observer trace is turned off.
	isTraceOff bool
}

// course is the way that a packet is meant to take through OVN.
type course struct {
	// ports are the output ports of the switches and routers on the way, in order.
	ports []string
	// does and would say that a packet gets to the end: one that was sent, and one that was only followed.
	does, would string
	// beyond is the remedy for a packet that gets there, but has no answer.
	beyond string
	// endsAtSwitch says that the last port leads to another switch. ovn-trace applies its port security, but ovn-controller doesn't.
	endsAtSwitch bool
}

// leaving returns a course that ends at a localnet port.
func leaving(ports ...string) course {
	through := " OVN through " + ports[len(ports)-1]
	return course{
		ports: ports, does: "leaves" + through, would: "would leave" + through,
		beyond: "look beyond OVN: check the VLANs of the network and of the node's switch port, the cabling, and whether any host there answers such packets",
	}
}

const (
	// arpRequest is the name of the packet that every station answers.
	arpRequest  = "ARP request"
	echoRequest = "ICMP echo request"
)

const (
	// anyMAC stands for the MAC address of a station that has not answered.
	anyMAC       = "02:00:00:00:00:01"
	broadcastMAC = "ff:ff:ff:ff:ff:ff"
)

// Packets returns the packets that test an attachment: an ARP request, an ICMP echo request, and DHCP.
// Of these, policies can stop only the echo request. Without an address or a network there are none.
func Packets(e evidence.Evidence) []Packet {
	if e.Subject == nil {
		return nil
	}
	a := &attachment{Evidence: &e, layout: layoutOf(&e)}
	a.entry, _, _ = podnet.AnnotationKeyOf(e.Subject).Entry(e.Subject, e.NADKey) // one that can't be read has no address
	if checkNetwork(a); a.conf == nil || !a.ipv4().IsValid() {
		return nil
	}
	packets := a.layout.packets(a)
	isLinkSound := slices.ContainsFunc(packets, func(p Packet) bool { return p.reply != nil && p.reply.Error == "" })
	for i := range packets {
		packets[i].isLinkSound = isLinkSound
		packets[i].isTraceOff = e.Node.IsTraceOff()
	}
	return packets
}

func (localnet) packets(a *attachment) []Packet {
	var inform, arp, echo *evidence.Reply
	if a.Node != nil {
		inform, arp, echo = a.Node.Inform, a.Node.Gateway, a.Node.Echo
	}
	own := a.ipv4().Addr()
	hop, hopMAC := a.askedHop()
	packet := func(name, to, toMAC string, reply *evidence.Reply, match string) Packet {
		return Packet{
			Name: name, to: to, reply: reply, course: leaving(podnet.LocalnetPortName(a.conf.Name)),
			Command: followCommand(podnet.SwitchName(a.conf.Name), a.portName(), a.entry.MAC.String(), toMAC, match),
		}
	}
	var packets []Packet
	if hop.IsValid() {
		packets = append(packets,
			packet(arpRequest, hop.String(), broadcastMAC, arp, arpMatch(a.entry.MAC, own, hop)),
			packet(echoRequest, hop.String(), hopMAC, echo, echoMatch(own, hop)))
	}
	if a.conf.DHCP.StaticOnly() || a.isAdopted() {
		return packets
	}
	match := fmt.Sprintf("ip4.src == %s && ip4.dst == 255.255.255.255 && ip.ttl == 64 && udp.src == 68 && udp.dst == 67", own)
	return append(packets, packet("DHCPINFORM", "all DHCP servers", broadcastMAC, inform, match))
}

// followCommand returns the command that follows a frame from a port of a switch.
func followCommand(logicalSwitch, port, fromMAC, toMAC, match string) []string {
	flow := fmt.Sprintf(`inport == "%s" && eth.src == %s && eth.dst == %s && %s`, port, fromMAC, toMAC, match)
	return []string{"ovn-trace", "--ct=new", "--ct=new", logicalSwitch, flow}
}

func arpMatch(mac net.HardwareAddr, own, target netip.Addr) string {
	return fmt.Sprintf("arp.op == 1 && arp.sha == %s && arp.spa == %s && arp.tha == 00:00:00:00:00:00 && arp.tpa == %s", mac, own, target)
}

func echoMatch(own, target netip.Addr) string {
	return fmt.Sprintf("ip4.src == %s && ip4.dst == %s && ip.ttl == 64 && icmp4.type == 8 && icmp4.code == 0", own, target)
}

// askedHop returns the station that has answered the pod's ARP request, or else the nextHop.
func (a *attachment) askedHop() (hop netip.Addr, mac string) {
	if a.Node == nil || a.Node.Gateway == nil || len(a.Node.Gateway.From) == 0 {
		return a.nextHop(), anyMAC
	}
	return a.Node.Gateway.From[0], a.Node.Gateway.MAC
}

// leasedGateway returns the pod's IPv4 gateway; the zero Addr for none.
func (a *attachment) leasedGateway() netip.Addr {
	if i := slices.IndexFunc(a.entry.Gateways, netip.Addr.Is4); i >= 0 {
		return a.entry.Gateways[i]
	}
	return netip.Addr{}
}

// staticHop returns the next hop of the most specific static route to a DHCP server outside the subnet; the
// zero Addr if there is none.
func staticHop(e podnet.Entry) netip.Addr {
	server := e.DHCP.Server
	if e.Leased().Contains(server) {
		return netip.Addr{}
	}
	routes := e.Routes
	if e.DHCP.Answer != nil {
		routes = slices.Concat(routes, e.DHCP.Answer.Routes)
	}
	var best podnet.Route
	for _, r := range routes {
		if r.Dest.Contains(server) && r.Dest.Bits() > best.Dest.Bits() {
			best = r
		}
	}
	if best.NextHop.IsUnspecified() { // on the link
		return server
	}
	return best.NextHop
}

// nextHop returns the staticHop, or else the gateway, or else the DHCP server if it is in the subnet; the
// zero Addr for none.
func (a *attachment) nextHop() netip.Addr {
	if hop := staticHop(a.entry); hop.IsValid() {
		return hop
	}
	if gateway := a.leasedGateway(); gateway.IsValid() {
		return gateway
	}
	if server := a.entry.DHCP.Server; a.entry.Leased().Contains(server) {
		return server
	}
	return a.entry.Adoption.Gateway()
}

// Finding returns what has become of the packet.
func (p Packet) Finding() Row { return CheckPacket(p).Row() }

// CheckPacket says what has become of a packet.
func CheckPacket(p Packet) Result {
	f := p.finding()
	if p.isTraceOff && !f.isFinding() {
		f = f.alsoSeen("%s", ObserverIsOff(observer.Trace)).forLackOf(observer.Trace)
	}
	f.Place = p.Name
	return f
}

func (p Packet) finding() Result {
	course := p.course
	way := parseWay(p.Followed, course.ports...)
	if course.endsAtSwitch && strings.HasPrefix(way.dropped, "ls_out_apply_port_sec:") {
		way.dropped = ""
		way.output = course.ports[len(course.ports)-1]
	}
	said := "not sent"
	if p.reply != nil {
		said = fmt.Sprintf("to %s: %s", p.to, p.reply.Error)
	}
	switch {
	case p.reply != nil && p.reply.Error == "":
		said = "answered by " + p.reply.Who()
		if way.output != "" {
			said += "; it " + course.does
		}
		return ok("%s", said)
	case p.reply != nil && p.reply.Unsent != "":
		return p.unsent()
	case way.unresolved:
		return warning(podevent.NextHopSilent, "%s; the router has no MAC address for its next hop, and would send an ARP request instead", said).
			advise("see the check of the next hop")
	case way.dropped != "":
		return failed(podevent.PacketDropped, "%s; OVN drops it, in table %s", said, way.dropped).advise(way.remedy()).withImpact(way.impact())
	case way.output != "" && p.reply == nil:
		return ok("%s; it %s", said, course.would)
	case way.output != "" && p.isLinkSound:
		return warning(podevent.PacketUnanswered, "%s; it %s", said, course.does).causedBy(finding.NoCandidate(p.nextStep()))
	case way.output != "" && p.Name == arpRequest:
		return failed(podevent.PacketUnanswered, "%s; it %s", said, course.does).advise(course.beyond)
	case way.output != "":
		return warning(podevent.PacketUnanswered, "%s; it %s", said, course.does).advise(course.beyond)
	}
	remedy := "to see whether OVN drops it, run this where OVN's tools are: " + shellescape.QuoteCommand(p.Command)
	if plaintext.Line(remedy) != remedy { // A tenant's names would keep the command from being printed as it is.
		remedy = "to see whether OVN drops it, follow it with ovn-trace"
	}
	return unknown("%s", said).advise(remedy)
}

// nextStep says what to look at if the packet has no answer, although another one has.
func (p Packet) nextStep() string {
	switch p.Name {
	case arpRequest:
		return "another packet is answered, so check that host, and ARP inspection on the switch"
	case echoRequest:
		return "nothing if that host ignores pings; otherwise check the pod's own firewall and routes, and filters for IP on the way"
	}
	return "nothing if the server ignores DHCPINFORM, as some do; otherwise check that it is running"
}

// These are the values of Reply.Unsent.
const (
	UnsentFirewall  = "firewall"
	UnsentRoute     = "route"
	UnsentAddress   = "address"
	UnsentInterface = "interface"
	UnsentOther     = "other"
)

// unsent is the result for a packet that has never reached OVN, so that its way there doesn't matter.
func (p Packet) unsent() Result {
	cause, isKnown := causeInPod(p.reply.Unsent)
	if !isKnown {
		return unknown("the node could not send it: %s", p.reply.Error)
	}
	return warning(podevent.PacketNotSent, "the %s to %s doesn't leave the pod: %s", p.Name, p.to, p.reply.Error).causedBy(cause)
}

// causeInPod returns the cause that a value of Reply.Unsent stands for. isKnown is false if it says nothing about the pod.
func causeInPod(unsent string) (cause finding.Candidate, isKnown bool) {
	switch unsent {
	case UnsentFirewall:
		return finding.Candidate{Name: "pod-firewall", Text: "the pod's own firewall drops it",
			Remedy: "nothing if that is intended, as with a VPN's kill switch; otherwise allow the subnet in the pod's output rules (nft list ruleset, iptables -S)"}, true
	case UnsentRoute:
		return finding.Candidate{Name: "pod-route", Text: "the pod's routes reject it", Remedy: "check the routes and rules in the pod (ip route show table all, ip rule)"}, true
	case UnsentAddress:
		return finding.Candidate{Name: "pod-address", Text: "the pod's interface lacks the address", Remedy: "find out what in the pod has removed the address"}, true
	case UnsentInterface:
		return finding.Candidate{Name: "pod-interface", Text: "the pod's interface is down or gone", Remedy: "find out what in the pod has changed the interface"}, true
	}
	return finding.Candidate{}, false
}

// way is what ovn-trace says about a packet.
type way struct {
	output  string // the last port of the course, if the packet gets there
	dropped string // the last table of a packet that does not get there, and the match there
	// unresolved says that a router lacks the MAC address of its next hop.
	unresolved bool
}

// Lines of ovn-trace(8)'s detailed output.
var (
	traceTable  = regexp.MustCompile(`^\d+\. (\w+)(?: \([^)]*\))?: (.*)$`)
	traceEgress = regexp.MustCompile(`^egress\(.*, outport="([^"]*)"\)$`)
	traceOutput = regexp.MustCompile(`^/\* output to "([^"]+)", type "[^"]*" \*/$`)
)

// parseWay finds out where a packet ends that is meant to pass these output ports. ovn-trace doesn't
// always say that a table drops the packet, so the last table on that way counts.
func parseWay(trace string, ports ...string) (w way) {
	elsewhere := false // on the way to another port, like the copies of a broadcast
	for line := range strings.Lines(trace) {
		line = strings.TrimSpace(line)
		if port := traceEgress.FindStringSubmatch(line); port != nil {
			elsewhere = !slices.Contains(ports, port[1])
		}
		if line == "/* No MAC binding. */" && !elsewhere {
			return way{unresolved: true}
		}
		if port := traceOutput.FindStringSubmatch(line); port != nil && slices.Index(ports, port[1]) == len(ports)-1 {
			return way{output: port[1]}
		}
		// A table "_action" only carries out what the table "_eval" before it has decided.
		if t := traceTable.FindStringSubmatch(line); t != nil && !elsewhere && !strings.HasSuffix(t[1], "_action") {
			w.dropped = t[1] + ": " + t[2]
		}
	}
	return w
}

// impact returns what a dropped packet means. A policy that drops it does what it was written for.
func (w way) impact() finding.Impact {
	if table, _, _ := strings.Cut(w.dropped, ":"); strings.Contains(table, "acl") {
		return finding.Advice
	}
	return finding.Outage
}

// remedy returns what to do about a packet that is dropped.
func (w way) remedy() string {
	switch {
	case strings.Contains(w.dropped, "port_sec"):
		return "check whether the pod uses another IP or MAC address than its lease has; port_security of the port has those that it may use"
	case strings.Contains(w.dropped, "acl"):
		return "check the MultiNetworkPolicies that select the pod: kubectl get multi-networkpolicies"
	case strings.HasPrefix(w.dropped, "lr_"):
		return "check the network's logical router with ovn-nbctl, and see the controller's log"
	}
	return "check the logical switch port with ovn-nbctl"
}
