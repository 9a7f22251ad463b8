// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package trace

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Packet is a packet from the pod's interface, and what has become of it.
type Packet struct {
	Name string
	// Command traces the packet through OVN's southbound database: see ovn-trace(8).
	Command []string
	// Followed is the output of the command, "" if it could not be run.
	Followed string

	reply        *Reply // nil if it was not sent
	to           string
	localnetPort string
}

// arpRequest is the name of the packet that every station answers.
const arpRequest = "ARP request"

// anyMAC stands for the MAC address of a station that has not answered.
const anyMAC = "02:00:00:00:00:01"

// Packets returns the packets that test an attachment: an ARP request, an ICMP echo request and a DHCPINFORM.
// Of these, policies can stop only the echo request. Without an address or a network there are none.
func Packets(e Evidence) []Packet {
	if e.Subject == nil {
		return nil
	}
	a := &attachment{Evidence: &e}
	a.entry, _, _ = podnet.AnnotationKeyOf(e.Subject).Entry(e.Subject, e.NADKey) // one that can't be read has no address
	if lookAtNetwork(a); a.conf == nil || !a.entry.Leased().IsValid() {
		return nil
	}
	var inform, arp, echo *Reply
	if a.Node != nil {
		inform, arp, echo = a.Node.Inform, a.Node.Gateway, a.Node.Echo
	}
	own, hop, hopMAC := a.entry.Leased().Addr(), a.nextHop(), anyMAC
	if arp != nil && len(arp.From) > 0 {
		hop, hopMAC = arp.From[0], arp.MAC
	}
	packet := func(name, to, toMAC string, reply *Reply, format string, args ...any) Packet {
		flow := fmt.Sprintf(`inport == "%s" && eth.src == %s && eth.dst == %s && `, podnet.PortName(a.NADKey, a.Namespace, a.Pod), a.entry.MAC, toMAC)
		return Packet{
			Name: name, to: to, reply: reply, localnetPort: podnet.LocalnetPortName(a.conf.Name),
			Command: []string{"ovn-trace", "--ct=new", "--ct=new", podnet.SwitchName(a.conf.Name), flow + fmt.Sprintf(format, args...)},
		}
	}
	const all = "ff:ff:ff:ff:ff:ff"
	packets := []Packet{
		packet(arpRequest, hop.String(), all, arp, "arp.op == 1 && arp.sha == %s && arp.spa == %s && arp.tha == 00:00:00:00:00:00 && arp.tpa == %s", a.entry.MAC, own, hop),
		packet("ICMP echo request", hop.String(), hopMAC, echo, "ip4.src == %s && ip4.dst == %s && ip.ttl == 64 && icmp4.type == 8 && icmp4.code == 0", own, hop),
		packet("DHCPINFORM", "all DHCP servers", all, inform, "ip4.src == %s && ip4.dst == 255.255.255.255 && ip.ttl == 64 && udp.src == 68 && udp.dst == 67", own),
	}
	if !hop.IsValid() {
		return packets[2:]
	}
	return packets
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
	if i := slices.IndexFunc(a.entry.Gateways, netip.Addr.Is4); i >= 0 {
		return a.entry.Gateways[i]
	}
	if server := a.entry.DHCP.Server; a.entry.Leased().Contains(server) {
		return server
	}
	return netip.Addr{}
}

// Finding returns what has become of the packet.
func (p Packet) Finding() Finding {
	f := p.finding()
	f.Place = p.Name
	return f
}

func (p Packet) finding() Finding {
	const beyond = "look beyond OVN: check the VLANs of the network and of the node's switch port, the cabling, and whether any station there answers such packets"
	way := parseWay(p.Followed, p.localnetPort)
	said := "not sent"
	if p.reply != nil {
		said = fmt.Sprintf("to %s: %s", p.to, p.reply.Error)
	}
	switch {
	case p.reply != nil && p.reply.Error == "":
		said = "answered by " + p.reply.who()
		if way.output != "" {
			said += "; it leaves OVN through " + way.output
		}
		return ok("%s", said)
	case way.dropped != "":
		return failed(way.remedy(), "%s; OVN drops it, in table %s", said, way.dropped)
	case way.output != "" && p.reply == nil:
		return ok("%s; it would leave OVN through %s", said, way.output)
	case way.output != "" && p.Name == arpRequest:
		return failed(beyond, "%s; it leaves OVN through %s", said, way.output)
	case way.output != "":
		return warning(beyond, "%s; it leaves OVN through %s", said, way.output)
	}
	return Finding{Verdict: Unknown, Evidence: said, Remedy: "to see whether OVN drops it, run this where OVN's tools are: " + shellLine(p.Command)}
}

// who names the stations that answered.
func (r *Reply) who() string {
	if len(r.From) == 0 {
		return "somebody" // an older daemon doesn't say who
	}
	if r.MAC != "" {
		return r.From[0].String() + " at " + r.MAC
	}
	return strings.Join(podnet.Texts(r.From), ", ")
}

// shellLine returns a command for a shell. It quotes words, since tenants choose the names of networks.
func shellLine(command []string) string {
	quoted := make([]string, len(command))
	for i, word := range command {
		if quoted[i] = word; strings.Trim(word, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_=.") != "" {
			quoted[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
	}
	return strings.Join(quoted, " ")
}

// way is what ovn-trace says about a packet.
type way struct {
	output  string // the localnet port by which the packet leaves OVN
	dropped string // the last table of a packet that does not leave, and the match there
}

// Lines of ovn-trace(8)'s detailed output.
var (
	traceTable  = regexp.MustCompile(`^\d+\. (\w+)(?: \([^)]*\))?: (.*)$`)
	traceEgress = regexp.MustCompile(`^egress\(.*, outport="([^"]*)"\)$`)
	traceOutput = regexp.MustCompile(`^/\* output to "([^"]+)", type "localnet" \*/$`)
)

// parseWay finds out where a packet to a localnet port ends. ovn-trace doesn't always
// say that a table drops the packet, so the last table on the way to that port counts.
func parseWay(trace, localnetPort string) (w way) {
	elsewhere := false // on the way to another port, like the copies of a broadcast
	for line := range strings.Lines(trace) {
		line = strings.TrimSpace(line)
		if port := traceEgress.FindStringSubmatch(line); port != nil {
			elsewhere = port[1] != localnetPort
		}
		if port := traceOutput.FindStringSubmatch(line); port != nil {
			return way{output: port[1]}
		}
		// A table "_action" only carries out what the table "_eval" before it has decided.
		if t := traceTable.FindStringSubmatch(line); t != nil && !elsewhere && !strings.HasSuffix(t[1], "_action") {
			w.dropped = t[1] + ": " + t[2]
		}
	}
	return w
}

// remedy returns what to do about a packet that is dropped.
func (w way) remedy() string {
	switch {
	case strings.Contains(w.dropped, "port_sec"):
		return "check whether the pod uses another IP or MAC address than its lease has; port_security of the port has those that it may use"
	case strings.Contains(w.dropped, "acl"):
		return "check the MultiNetworkPolicies that select the pod: kubectl get multi-networkpolicies"
	}
	return "check the logical switch port with ovn-nbctl"
}
