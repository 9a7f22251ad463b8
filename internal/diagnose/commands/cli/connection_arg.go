// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/lookup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policyquery"
)

// hostArg is an end of a connection on the command line: an IP address, or else a workload.
type hostArg struct {
	addr     netip.Addr
	workload resourceArg
}

// destinationArg is the value of --to.
type destinationArg struct {
	hostArg
	service policyquery.Service
}

func portProtocols() []string { return []string{"tcp", "udp", "sctp"} }

// parseDestination parses "HOST[:PORT[/PROTOCOL]]". An address with colons needs brackets before a port.
func parseDestination(text string) (destinationArg, error) {
	host, port, hasPort, err := splitDestination(lookup.Plain(text))
	if err != nil {
		return destinationArg{}, err
	}
	d := destinationArg{service: policyquery.Service{Protocol: policyquery.ICMP}}
	if d.hostArg, err = parseHost([]string{host}); err != nil {
		return destinationArg{}, err
	}
	if _, err := lookup.ParseAddress(host); err != nil && !isWorkloadName(d.workload) {
		return destinationArg{}, fmt.Errorf("%q is not an IP address, or the name of a pod or virtual machine", host)
	}
	if hasPort {
		d.service, err = parseService(port)
	}
	return d, err
}

func splitDestination(text string) (host, port string, hasPort bool, err error) {
	if _, err := lookup.ParseAddress(text); err == nil {
		return text, "", false, nil
	}
	bracketed, hasBracket := strings.CutPrefix(text, "[")
	if !hasBracket && strings.Count(text, ":") <= 1 {
		host, port, hasPort = strings.Cut(text, ":")
		return host, port, hasPort, nil
	}
	host, rest, isClosed := strings.Cut(bracketed, "]")
	port, hasPort = strings.CutPrefix(rest, ":")
	_, err = lookup.ParseAddress(host)
	if !hasBracket || !isClosed || err != nil || rest != "" && !hasPort {
		return "", "", false, errors.New("must be HOST[:PORT[/PROTOCOL]], such as vm/db:5432, 192.0.2.1:53/udp or [2001:db8::1]:443")
	}
	return host, port, hasPort, nil
}

// parseHost parses an IP address, or what parseResourceOrAddress parses.
func parseHost(args []string) (hostArg, error) {
	address, _ := lookup.ParseAddress(strings.Join(args, " "))
	if !address.IP.IsValid() {
		workload, err := parseResourceOrAddress(args)
		return hostArg{workload: workload}, err
	}
	if !address.IP.IsGlobalUnicast() || strings.Contains(args[0], "%") {
		return hostArg{}, fmt.Errorf("address %q must be a unicast address without a zone, and not a loopback or link-local one", args[0])
	}
	return hostArg{addr: address.IP}, nil
}

func isWorkloadName(r resourceArg) bool {
	hasValidNamespace := r.namespace == "" || len(validation.IsDNS1123Label(r.namespace)) == 0
	return kindOf(r.kind) != "" && hasValidNamespace && len(validation.IsDNS1123Subdomain(r.name)) == 0
}

// parseService parses "PORT[/PROTOCOL]".
func parseService(text string) (policyquery.Service, error) {
	number, protocol, hasProtocol := strings.Cut(text, "/")
	port, err := strconv.ParseUint(number, 10, 16)
	if err != nil || port == 0 {
		return policyquery.Service{}, fmt.Errorf("port %q is not a number from 1 to 65535", number)
	}
	if !hasProtocol {
		protocol = "tcp"
	}
	if !slices.Contains(portProtocols(), strings.ToLower(protocol)) {
		return policyquery.Service{}, fmt.Errorf("protocol %q is not tcp, udp or sctp; for a ping, leave out the port", protocol)
	}
	return policyquery.Service{Protocol: corev1.Protocol(strings.ToUpper(protocol)), Port: int(port)}, nil
}

// completeDestination completes the workload and the protocol of --to.
func (s *sourceFlags) completeDestination(cmd *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
	colon := strings.LastIndex(typed, ":")
	if colon < 0 {
		names, directive := s.completeResource(cmd, nil, typed)
		return names, directive | cobra.ShellCompDirectiveNoSpace // A port may follow.
	}
	port, _, hasProtocol := strings.Cut(typed[colon:], "/")
	if !hasProtocol {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	var candidates []string
	for _, protocol := range portProtocols() {
		candidates = append(candidates, typed[:colon]+port+"/"+protocol)
	}
	return matching(candidates, typed)
}
