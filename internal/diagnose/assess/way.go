// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"regexp"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
)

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
