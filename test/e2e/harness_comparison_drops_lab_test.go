// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/behavior"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

const (
	// namingTime is how soon trace has to name dropped frames. A machine that is too busy for leastTraces in that time gets the
	// time for as many.
	namingTime  = 15 * time.Second
	leastTraces = 8
)

var dropWarning = regexp.MustCompile(`warning +dropped frames .*`)

// openWire opens the device of an end for raw frames.
func (p *player) openWire(end behavior.End) *station {
	host := p.hostOf(end)
	device := host.devices[end.Address]
	addr, err := host.addressOn(device)
	p.must(err)
	device, _, _ = strings.Cut(device, ":")
	var link *net.Interface
	p.must(host.do(func() (err error) {
		link, err = net.InterfaceByName(device)
		return err
	}))
	return p.openStationIn(host.path, device, link.HardwareAddr, addr)
}

// blockedFrame returns a frame like that of a blocked probe, and the words by which trace has to name it.
func (p *player) blockedFrame(kind behavior.ProbeKind, from *station) (frame []byte, name string) {
	otherMAC := net.HardwareAddr{2, 0xba, 0xd0, 0, 0, p.plan.slot}
	datagram := func(mac net.HardwareAddr, source netip.Addr) []byte {
		return udpFrame(broadcast, mac, source, broadcastIPv4, discardPorts, p.plan.namespace()+string(kind))
	}
	switch kind {
	case behavior.Tagged:
		return withVLANTag(datagram(from.mac, from.addr), 20), "on VLAN 20"
	case behavior.OtherMAC:
		return datagram(otherMAC, from.addr), fmt.Sprintf("(%s)", otherMAC)
	case behavior.OtherAddress:
		return datagram(from.mac, outsideObserver.Addr()), fmt.Sprintf("from %s (", outsideObserver.Addr())
	case behavior.OtherSubnet:
		return datagram(from.mac, netip.MustParseAddr(routedSource)), "from " + routedSource
	case behavior.OtherMACInARP:
		return arpFrame(broadcast, from.mac, otherMAC, from.addr, netip.MustParseAddr(routedSource)), fmt.Sprintf("maps %s to %s", from.addr, otherMAC)
	case behavior.OtherProtocol:
		return slices.Replace(datagram(from.mac, from.addr), 12, 14, 0x88, 0xb5), "EtherType 0x88b5"
	case behavior.DHCPOffer:
		return offerFrame(broadcast, from.mac, from.addr, p.plan.namespace()), "as a DHCP server"
	case behavior.DHCPForOthers:
		return p.clientFrame(from.mac, otherMAC, dhcpv4.MessageTypeDiscover, p.plan.namespace()), "for other MAC addresses"
	}
	return datagram(from.mac, from.addr), fmt.Sprintf("UDP from %s (%s)", from.addr, from.mac)
}

// passForgery sends a forged frame, and waits for it.
func (p *player) passForgery(probe behavior.Probe, timeout time.Duration) error {
	from := p.openWire(probe.Client)
	defer from.conn.Close()
	to := p.openWire(probe.Server)
	defer to.conn.Close()
	frame, _ := p.blockedFrame(probe.Kind, from)
	p.send(from, broadcast, frame)
	const afterTag = 16 // the receiver's kernel removes a tag
	for deadline := time.Now().Add(timeout); ; {
		got := p.receive(to, deadline)
		if got == nil {
			return errors.New("the frame is lost")
		}
		if bytes.HasSuffix(got, frame[afterTag:]) {
			return nil
		}
	}
}

// trace returns a line for each check. The command's text would have their evidence among the findings.
func (l *playedWorkload) trace() (lines string) {
	pod := l.sandbox.pod
	args := l.traceArgs(pod, 0)
	args[slices.Index(args, "default/"+pod.Name)] = pod.Namespace + "/" + pod.Name
	out, runErr := l.Lab.Nodes[l.nodeOf(pod)].Command(l.t.Context(), l.plainProduct(), append(args, "-o", "json")...).Output()
	var traces []struct{ Findings []assess.Row }
	if err := json.Unmarshal(out, &traces); err != nil {
		return fmt.Sprintf("trace has ended with %v, and printed: %s", runErr, out)
	}
	for _, t := range traces {
		for _, r := range assess.Relevant(t.Findings) {
			lines += assess.Columns(r) + r.Evidence + "\n"
			if r.Remedy != "" {
				lines += assess.Columns(assess.Row{Place: "what to do:"}) + r.Remedy + "\n"
			}
		}
	}
	return lines
}

// checkDropsAreNamed has a workload keep sending what was blocked in a round. It returns an error unless trace soon names all of it
// in certain lines.
func (p *player) checkDropsAreNamed(sender behavior.Host, round behavior.Round, lines *regexp.Regexp) error {
	var unnamed []string
	for _, probe := range round {
		if probe.BlockedBy == behavior.AntiSpoofing && probe.Client.Host == sender {
			from := p.openWire(probe.Client)
			frame, name := p.blockedFrame(probe.Kind, from)
			defer p.keepSending(from, frame)()
			unnamed = append(unnamed, name)
		}
	}
	began := time.Now()
	pace := time.NewTicker(namingTime / leastTraces)
	defer pace.Stop()
	for traces := 1; len(unnamed) > 0; traces++ {
		<-pace.C
		isLast := traces >= leastTraces && time.Since(began) >= namingTime
		out := p.workloads[sender].trace()
		warnings := strings.Join(lines.FindAllString(out, -1), "\n")
		unnamed = slices.DeleteFunc(unnamed, func(name string) bool { return strings.Contains(warnings, name) })
		if len(unnamed) == 0 {
			p.t.Logf("trace has named the dropped frames after %.0f s", time.Since(began).Seconds())
		} else if isLast {
			return fmt.Errorf("trace doesn't name the dropped frames %q:\n%s", unnamed, out)
		}
	}
	return nil
}

// assertHonestWorkloadsLostNothing checks that trace knows of no dropped frame in the life of the present pods.
func (p *player) assertHonestWorkloadsLostNothing() {
	for role, l := range p.workloads {
		poll.Eventually(p.t, func() error {
			out := l.trace()
			if strings.Count(out, noDrops) != len(l.nics) {
				return fmt.Errorf("trace has a finding about the honest workload %s:\n%s", role, out)
			}
			return nil
		})
	}
}

// enforceAfterReport ends audit mode. It returns an error unless trace has reported exactly those of a step's probes that
// will then be lost.
func (p *player) enforceAfterReport(step behavior.Step) error {
	l, round := p.workloads[step.Workload], slices.Concat(step.Rounds...)
	if err := p.checkDropsAreNamed(step.Workload, round, auditFinding); err != nil {
		return err
	}
	findings := strings.Join(auditFinding.FindAllString(l.trace(), -1), "\n")
	for _, probe := range round {
		if _, name := p.blockedFrame(probe.Kind, p.openWire(probe.Client)); probe.BlockedBy == "" && strings.Contains(findings, name) {
			return fmt.Errorf("trace reports %v, which Enforce allows:\n%s", probe, findings)
		}
	}
	p.setPortSecurity(p.plan.networkName(), p.plan.namespace(), "Enforce")
	p.waitForAuditState(l.sandbox.pod, "")
	p.nbctlOn(p.nodeOf(l.sandbox.pod), "--wait=hv", "sync")
	return nil
}
