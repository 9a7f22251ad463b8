// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/connrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/conncheck"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/lookup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policyquery"
)

// The exit statuses of "trace --to" for a connection that is not allowed. An error has the status 1, as in all commands.
const (
	exitDenied  exitStatus = 2
	exitUnknown exitStatus = 3
)

// addConnectionFlag adds --to, with its part of the help.
func (c *traceCommand) addConnectionFlag(cmd *cobra.Command, program string) {
	cmd.Flags().StringVar(&c.to, "to", "", "Check whether policies allow a connection to `HOST[:PORT[/PROTOCOL]]`. HOST is pod/[NAMESPACE/]NAME, vm/[NAMESPACE/]NAME or an IP address. PROTOCOL is tcp (the default), udp or sctp. Without a port, trace checks whether a ping is allowed")
	completeFlag(cmd, "to", c.source.completeDestination)
	cmd.Long += `

With --to, trace says whether MultiNetworkPolicies allow a connection, without sending a packet.
With --to, the exit status is 0 if the connection is allowed, 2 if it is wholly or partly denied,
3 if trace can't tell, and 1 after an error.`
	cmd.Example += "\n\n" + examples(program, `
# Check whether policies let one virtual machine connect to another
$ trace vm/app --to vm/db:5432`)
}

func (c *traceCommand) runConnection(cmd *cobra.Command, args []string) error {
	misplaced := []string{"packet", "ovn-pod", "watch"}
	if i := slices.IndexFunc(misplaced, cmd.Flags().Changed); i >= 0 {
		return fmt.Errorf("flags --to and --%s can't be used together", misplaced[i])
	}
	source, err := parseHost(args)
	if err != nil {
		return err
	}
	destination, err := parseDestination(c.to)
	if err != nil {
		return fmt.Errorf("flag --to: %q: %w", c.to, err)
	}
	paths, err := c.collectPaths(cmd.Context(), chosenDaemonNamespace(cmd), source, destination)
	switch {
	case cmd.Context().Err() != nil:
		return errors.New("interrupted") // The context's own error would give the exit status of an allowed connection.
	case errors.Is(err, conncheck.ErrNotOnNetwork):
		return fmt.Errorf("flag --network: %q: %w", c.network, err)
	case err != nil:
		return err
	}
	return reportConnection(connrules.JudgeConnection(destination.service, paths), c.output)
}

func (c *traceCommand) collectPaths(ctx context.Context, daemonNamespace string, source hostArg, destination destinationArg) ([]connrules.PathFacts, error) {
	from, api, err := c.open()
	if err != nil {
		return nil, err
	}
	if source.workload.kind == addressKind { // such as a MAC address
		if source.workload, c.network, err = c.source.resolve(ctx, from, source.workload, c.network); err != nil {
			return nil, err
		}
	}
	if destination.workload.kind == addressKind {
		if destination.workload, _, err = c.source.resolve(ctx, from, destination.workload, ""); err != nil {
			return nil, fmt.Errorf("flag --to: %w", err)
		}
	}
	progress := startProgress(os.Stderr)
	defer progress.stop()
	progress.set("reading pods and policies")

	q := conncheck.Question{Service: destination.service, PluginType: c.daemons.pluginType, Labels: selectorLabels(ctx, api, daemonNamespace)}
	if c.network != "" {
		q.UsesNetwork = networkMatcher(ctx, from, c.network)
	}
	namespace := cmp.Or(c.source.namespace(api), "default")
	if q.From, err = source.target(ctx, from, namespace); err != nil {
		return nil, err
	}
	if q.To, err = destination.target(ctx, from, namespace); err != nil {
		return nil, fmt.Errorf("flag --to: %w", err)
	}
	paths, err := conncheck.Collect(ctx, from, q)
	if err != nil {
		return nil, err
	}
	if local := newLocalDaemons(from); local != nil {
		for i, path := range paths {
			paths[i].Source.ControllerDoubt = local.doubt(ctx, path.Source.Node)
			paths[i].Destination.ControllerDoubt = local.doubt(ctx, path.Destination.Node)
		}
		return paths, nil
	}
	reader := healthReader{api: api, namespace: daemonNamespace}
	for _, path := range paths {
		reader.about = append(reader.about, path.Source.Node, path.Destination.Node)
	}
	err = reader.refresh(ctx)
	for i := range paths {
		if reader.last != nil {
			paths[i].Daemons = &reader.last.Daemons
		}
		paths[i].AreDaemonsUnread = err != nil && !reader.foundNone
	}
	return paths, nil
}

// target reads the pod of a workload. It is no error if the user may not do that.
func (h hostArg) target(ctx context.Context, from cluster, namespace string) (conncheck.Target, error) {
	t := conncheck.Target{Address: h.addr, Namespace: cmp.Or(h.workload.namespace, namespace)}
	if h.addr.IsValid() {
		return t, nil
	}
	pod, err := find(ctx, from, h.workload.kind, t.Namespace, h.workload.name)
	if apierrors.IsForbidden(err) {
		t.Unread = conncheck.ReadError("the pods of namespace "+t.Namespace, err)
		return t, nil
	}
	t.Pod = pod
	return t, err
}

// reportConnection prints a result, and returns its exit status.
func reportConnection(result connrules.Connection, output outputFormat) error {
	if !output.isDocument() {
		fmt.Print(conncheck.Text(result, outputWidth()))
	} else if err := output.print(result); err != nil {
		return err
	}
	switch result.Verdict {
	case connrules.AccessAllowed:
		return nil
	case connrules.AccessUnknown:
		if output.isDocument() {
			printWarnings(result.Doubts())
		}
		return exitUnknown
	}
	return exitDenied
}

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
