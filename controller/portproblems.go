// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"fmt"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// setProblems replaces the problems that one check has found with a group of rows.
func (l *loop) setProblems(k rowgroup.Key, from string, problems []problem.Problem) {
	l.problems.Set(from, problems)
	if k.IsPort() {
		l.checkedPorts = append(l.checkedPorts, k)
	}
}

// setOutage notes why a network is cut off from the site; "" means that it isn't.
func (l *loop) setOutage(network, why string) {
	if l.outages[network] == why {
		return
	}
	l.outages[network] = why
	if why == "" {
		delete(l.outages, network)
	}
	l.checkedPorts = append(l.checkedPorts, l.state.PortsOn(network)...)
}

// portProblems returns the present problems of one attachment, without those of the pod's other attachments.
func (l *loop) portProblems(k rowgroup.Key) []entryproblem.Problem {
	var out []entryproblem.Problem
	for _, p := range l.problems.From(object.Pod(k.PodName()), k.String(), observedOf(k)) {
		out = append(out, entryproblem.Problem{Reason: p.Reason, Message: p.Message, Advisory: p.Advisory || entryproblem.IsAdvisory(p.Reason), Reserved: p.Reserved, Fact: p.Fact})
	}
	return out
}

// problemsToRecord returns what the entry of a port should say about its problems.
func (l *loop) problemsToRecord(k rowgroup.Key) []entryproblem.Problem {
	problems := slices.DeleteFunc(l.portProblems(k), func(p entryproblem.Problem) bool { return !problem.IsRecorded(p.Reason) })
	for i, p := range problems {
		if p.Reason == podevent.NorthboundRefused {
			// Each write makes the port due. So an error that differs at each attempt would defeat the backoff.
			problems[i].Message = "the northbound database rejects the port's rows; the pod's Events and trace show the error"
			problems[i].AtRisk = l.state.PortStillWorks(k)
		}
	}
	if why := l.outages[l.state.NetworkOf(k)]; why != "" && l.state.Exists(k) {
		problems = append(problems, entryproblem.Problem{Reason: podevent.NoGatewayNode, Message: why})
	}
	return entryproblem.Trim(problems)
}

// recordProblems brings the entries of the ports that this round has checked in line with their problems.
func (l *loop) recordProblems() {
	checked := l.checkedPorts
	l.checkedPorts = nil
	if l.learning.annotate == nil {
		return
	}
	seen := map[rowgroup.Key]bool{}
	for _, k := range checked {
		if seen[k] {
			continue
		}
		seen[k] = true
		l.contain("report", k.String(), func() { l.setEdit(k, reportEdit, l.reportEdit(k)) })
	}
}

// reportEdit returns the edit that writes a port's problems into its entry, or nil if the entry is up to date.
func (l *loop) reportEdit(k rowgroup.Key) *edit {
	report, write := l.state.ProblemReportFor(k, l.problemsToRecord(k))
	if !write {
		return nil
	}
	e := &edit{
		priority: background,
		apply:    func(old string) (string, error) { return entryproblem.Controller.Write(old, k.NADKey(), report) },
		value:    report,
	}
	// An ADD decides by a rejection, and so may be waiting for it or for its withdrawal.
	isRejection := func(p entryproblem.Problem) bool { return p.Fact.IsRejection() }
	if slices.ContainsFunc(report.Problems, isRejection) || slices.ContainsFunc(l.state.RecordedProblems(k), isRejection) {
		e.priority = rejection
	}
	return e
}

// recordedProblem returns the problem with a reason that a port's entry has, if any.
func (l *loop) recordedProblem(k rowgroup.Key, reason string) []problem.Problem {
	for _, p := range l.state.RecordedProblems(k) {
		if p.Reason == reason {
			return []problem.Problem{problem.New(object.Pod(k.PodName()), reason, p.Message).With(p.Fact)}
		}
	}
	return nil
}

const (
	// The tunnel keys for the ports of one switch: see ovn_port_allocate_key in OVN's northd/northd.c.
	portKeys      = 1<<15 - 1
	portKeysVXLAN = 1<<11 - 1
	// networkPorts is the most ports that a switch has beside those of pods and nodes: the one to the site and the learner's.
	networkPorts = 2
)

// tunnelKeyProblems returns a problem if a port has had no Port_Binding for bindWithin, and its switch is full.
// ovn-northd itself reports that only in its log.
func (l *loop) tunnelKeyProblems(now time.Time, k rowgroup.Key) []problem.Problem {
	shortage := l.keyShortage(l.state.PortsOnSwitch(k))
	if shortage == "" {
		delete(l.learning.unbound, k)
		l.state.DueAt(k, l.nextKeyCheck(now)) // later ports may get the last keys first
		return nil
	}
	if l.unboundFor(now, k) < bindWithin || !l.state.Exists(k) {
		return l.recordedProblem(k, podevent.TunnelKeysExhausted)
	}
	message := fmt.Sprintf("OVN has no tunnel key left for port %s of attachment %s: %s", k.PortName(), k.NADKey(), shortage)
	return []problem.Problem{problem.New(object.Pod(k.PodName()), podevent.TunnelKeysExhausted, message)}
}

// nextKeyCheck returns when the ports without a Port_Binding are checked again. They share that time. While ovn-northd
// is stopped or behind, thousands of ports with a time each would keep the loop busy with a round for each.
func (l *loop) nextKeyCheck(now time.Time) time.Time {
	if !l.learning.keyCheck.After(now) {
		l.learning.keyCheck = now.Add(bindWithin)
	}
	return l.learning.keyCheck
}

// keyShortage says why a switch with this many pods lacks tunnel keys; "" if it doesn't, or if that isn't known.
func (l *loop) keyShortage(pods int) string {
	ports := pods + networkPorts
	if ports <= portKeysVXLAN {
		return ""
	}
	vxlan, known := l.learning.sb.HasVXLAN()
	switch {
	case vxlan:
		return fmt.Sprintf("a switch can have only %d ports while any chassis uses VXLAN; remove vxlan from ovn-encap-type on every chassis, or use another network", portKeysVXLAN)
	case known && ports > portKeys:
		return fmt.Sprintf("a switch can have only %d ports; use another network", portKeys)
	}
	return ""
}
