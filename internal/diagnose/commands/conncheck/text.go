// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package conncheck

import (
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/connrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policyquery"
)

// Text returns the verdicts on a connection for a terminal.
func Text(result connrules.Connection, width int) (text string) {
	service := fmt.Sprintf("%s port %d", result.Protocol, result.Port)
	if result.Protocol == policyquery.ICMP {
		service = "ping"
	}
	for _, path := range result.Paths {
		text += plaintext.Line(fmt.Sprintf("%s from %s to %s", service, endpointText(path.Source.Endpoint), endpointText(path.Destination.Endpoint))) + "\n"
		text += plaintext.Wrap(fmt.Sprintf("  egress   %-7s  ", path.Source.Verdict), path.Source.Message, width)
		text += plaintext.Wrap(fmt.Sprintf("  ingress  %-7s  ", path.Destination.Verdict), path.Destination.Message, width)
		for _, note := range path.Notes {
			text += plaintext.Wrap("  note: ", note, width)
		}
	}
	return text + result.Summary() + "\n"
}

func endpointText(e connrules.Endpoint) string {
	switch {
	case e.VM != "":
		return fmt.Sprintf("vm %s/%s (%s on %s)", e.Namespace, e.VM, e.Address, e.Network)
	case e.Pod != "":
		return fmt.Sprintf("pod %s/%s (%s on %s)", e.Namespace, e.Pod, e.Address, e.Network)
	case e.Address.IsValid():
		return e.Address.String()
	}
	return "a workload in namespace " + e.Namespace
}
