// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
)

// runTrace finds out why a pod has no address.
func runTrace(ctx context.Context, args []string) error {
	flags := newUserFlags("trace pod|vm [NAMESPACE/]NAME", "Check everything that a pod or a virtual machine needs to get an address, and say what is wrong.")
	flags.addCluster()
	flags.set.StringVar(&flags.pluginType, "plugin-type", "", "`type` of the network configurations that the daemons serve (default: ovn-dhcp for a network of that type, else ovn-k8s-cni-overlay)")
	d := daemons{}
	var network, output string
	var packet bool
	var tools ovnTools
	flags.set.StringVar(&network, "network", "", "look only at the NetworkAttachmentDefinition `NAMESPACE/NAME`")
	flags.set.StringVar(&output, "o", "", "`format`: json, with all checks; default: text, up to the first check that fails")
	flags.set.StringVar(&d.namespace, "daemon-namespace", defaultNamespace, "`namespace` of the daemons' pods")
	flags.set.StringVar(&d.nodeSocket, "node-socket", "", "unix `socket` of the node's daemon, to ask it without the Kubernetes API")
	flags.set.StringVar(&d.controllerSocket, "controller-socket", "", "unix `socket` of the controller, to ask it without the Kubernetes API")
	flags.set.BoolVar(&packet, "packet", false, "also send an ARP request, an ICMP echo request and a DHCPINFORM from the pod's interface, and follow them through OVN with ovn-trace(8)")
	flags.set.StringVar(&tools.pod, "ovn-pod", "", "`NAMESPACE/POD/CONTAINER` in which to run ovn-trace; default: this machine, with the southbound database in the environment variable OVN_SB_DB")
	arguments, err := flags.parse(args)
	if err != nil {
		return err
	}
	if len(arguments) != 2 || arguments[0] != "pod" && arguments[0] != "vm" {
		return errors.New(`say what to trace: "trace pod NAMESPACE/NAME" or "trace vm NAMESPACE/NAME"`)
	}
	if output != "" && output != "json" {
		return fmt.Errorf("flag -o: %q is not json", output)
	}
	from, api, err := flags.open()
	if err != nil {
		return err
	}
	if tools.api = api; tools.pod != "" && (api == nil || strings.Count(tools.pod, "/") != 2) {
		return fmt.Errorf("flag --ovn-pod: %q: must be NAMESPACE/POD/CONTAINER, and needs the Kubernetes API", tools.pod)
	}
	d.pluginType = flags.pluginType
	if d.api = api; api == nil {
		d.controllerSocket = cmp.Or(d.controllerSocket, controllerSocket)
	}
	namespace, name, ok := strings.Cut(arguments[1], "/")
	if !ok {
		namespace, name = cmp.Or(flags.namespace, "default"), arguments[1]
	}
	return traceAttachments(ctx, from, d, traceOptions{kind: arguments[0], namespace: namespace, name: name, network: network, output: output, packet: packet, tools: tools})
}
