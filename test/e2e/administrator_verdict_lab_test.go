//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"fmt"
	"net/netip"
	"sync"
	"time"
)

const (
	// toleratedRounds is how many probes in a row our twin may miss while it has an address.
	toleratedRounds = 5
	// catchUpRounds exceeds the 64 seconds that a client may wait between two attempts (RFC 2131, 4.1).
	catchUpRounds = 90
)

// These are the results in the table.
const (
	twinCutOff       = "CUT-OFF"
	twinLacksAddress = "NO-ADDRESS"
	twinMoved        = "OTHER-ADDRESS"
	twinInterrupted  = "INTERRUPTED"
	twinAwaitsHolder = "ADDRESS-IN-USE"
	failedADD        = "ADD-FAILS"
	endedWithLease   = "expired"
)

// twinVerdict is the state of the comparison of a pair.
type twinVerdict struct {
	sync.Mutex
	step string
	// rounds counts the probes, and difference and description are what the last has found.
	rounds                  int
	difference, description string
	// mayEndAt is when our port may lose its address, or the zero Time.
	mayEndAt time.Time
	result   string
}

// differenceOf returns how our twin fares worse than the one on the bridge, or "".
func differenceOf(onBridge, onOurs twinState) string {
	changes := len(onOurs.history) - 1
	switch {
	case !onBridge.hasAnswered:
		return ""
	case !onOurs.addr.IsValid():
		return twinLacksAddress
	case !onOurs.answers:
		return twinCutOff
	case changes >= len(onBridge.history), originOf(onOurs.addr) != originOf(onBridge.history[changes]):
		return twinMoved
	case onOurs.unboundRounds > toleratedRounds && onBridge.unboundRounds == 0 && len(onBridge.history) == 1:
		return twinInterrupted
	}
	return ""
}

// originOf identifies the reservation or the pool of an address.
func originOf(addr netip.Addr) byte {
	last := addr.As4()[3]
	if last >= otherPool {
		return otherPool
	}
	return min(last, widenedPool)
}

// watch probes both twins until the context ends.
func (p *twins) watch(ctx context.Context) {
	missed := 0
	for ctx.Err() == nil {
		p.onBridge.probe()
		p.onOurs.probe()
		time.Sleep(probeRound)
		if p.finishRound() != twinCutOff || p.result() != "" {
			missed = 0
			continue
		}
		if p.onBridge.lastSeen().answers && (missed == 0 || p.isOVNPrompt()) {
			missed++
		}
		if missed > toleratedRounds {
			p.conclude(twinCutOff)
		}
	}
}

// isOVNPrompt reports whether OVN and each ovs-vswitchd, which forwards the frames, respond within a round. A busy machine can
// hold them up for many seconds. Those rounds don't count, but waitForAgreement still finds a lasting loss.
func (p *twins) isOVNPrompt() bool {
	ctx, cancel := context.WithTimeout(p.t.Context(), probeRound)
	defer cancel()
	for _, node := range p.Lab.Nodes {
		if node.Command(ctx, "ovs-appctl", "version").Run() != nil {
			return false
		}
	}
	for _, zone := range p.Lab.Zones {
		if _, err := zone.Nbctl(ctx, "--wait=hv", "sync"); err != nil {
			return false
		}
	}
	return true
}

func (p *twins) finishRound() (difference string) {
	awaitsHolder := p.onOurs.awaitsHolder()
	p.verdict.Lock()
	defer p.verdict.Unlock()
	p.verdict.rounds++
	onBridge := p.onBridge.lastSeen()
	onOurs := p.onOurs.lastSeen()
	if text := fmt.Sprintf("%s %v; on the bridge it %v", p.kind, onOurs, onBridge); text != p.verdict.description {
		p.timeline.Println(text)
		p.verdict.description = text
	}
	p.verdict.difference = differenceOf(onBridge, onOurs)
	if awaitsHolder && p.verdict.difference == twinCutOff {
		p.verdict.difference = twinAwaitsHolder
	}
	return p.verdict.difference
}

func (p *twins) lastRound() (number int, difference string) {
	p.verdict.Lock()
	defer p.verdict.Unlock()
	return p.verdict.rounds, p.verdict.difference
}

// waitForAgreement waits for a whole new round that finds no difference.
func (p *twins) waitForAgreement() {
	first, _ := p.lastRound()
	for p.result() == "" {
		round, difference := p.lastRound()
		if round > first+1 && difference == "" {
			return
		}
		if round > first+catchUpRounds {
			p.conclude(difference)
		}
		time.Sleep(probeRound / 4)
	}
}

// allowEndIfRefused makes an exception: an address may end after its lease, if the lease's own server refuses or ignores
// this client while it serves the neighbor, or has reserved a static guest's address for another client.
func (p *twins) allowEndIfRefused() {
	isReassigned := p.kind == staticTwin && p.onOurs.isReassigned()
	if p.onOurs.isServed() && !isReassigned {
		return
	}
	entry, _ := p.entry(p.pod, "default/lan")
	p.verdict.Lock()
	defer p.verdict.Unlock()
	p.verdict.mayEndAt = entry.DHCP.Expires
}

func (p *twins) beginStep(name string) {
	p.verdict.Lock()
	defer p.verdict.Unlock()
	p.verdict.step = name
}

// conclude records a pair's first difference.
func (p *twins) conclude(difference string) {
	v := &p.verdict
	v.Lock()
	defer v.Unlock()
	switch {
	case v.result != "":
	case difference == twinCutOff && !v.mayEndAt.IsZero() && time.Since(v.mayEndAt) > toleratedRounds*probeRound:
		v.result = endedWithLease
	default:
		v.result = difference + ":" + v.step
		p.t.Errorf("%s %s: %s", time.Now().Format(time.TimeOnly), v.result, v.description)
	}
}

func (p *twins) result() string {
	p.verdict.Lock()
	defer p.verdict.Unlock()
	return p.verdict.result
}
