// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/podend"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/capture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/wire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/captureview"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// captureCommand has the flags of capture.
type captureCommand struct {
	source        *sourceFlags
	daemons       daemons
	request       capture.Request
	network, file string
	// placeWidth is the width of the longest name of a port.
	placeWidth int
}

func newCapture(program string, source *sourceFlags) *cobra.Command {
	c := &captureCommand{source: source}
	cmd := &cobra.Command{
		Use:   "capture (pod/NAME | vm/NAME | pod [NAMESPACE/]NAME | vm [NAMESPACE/]NAME | ADDRESS)",
		Short: "Show the DHCP, ARP and neighbor discovery of a pod or virtual machine, at its port and at the uplink",
		Long: `Show the DHCP, ARP and neighbor discovery frames of a pod or virtual machine.
Frames are captured both at the workload's port and at the node's uplink, so you can see where they get lost.
To run capture, you must be allowed to list the pods of the ovn-dhcp-ipam daemons, and to exec into them.`,
		Example: examples(program, `
# See whether a pod's DHCP requests get an answer
$ capture pod/web -n shop

# Watch one network of a virtual machine in Wireshark
$ capture vm/db --network lan -w - | wireshark -k -i -`),
		ValidArgsFunction: source.completeResource,
		RunE: func(cmd *cobra.Command, args []string) error {
			c.daemons.namespace = chosenDaemonNamespace(cmd)
			return c.run(cmd.Context(), args)
		},
	}
	source.addObjects(cmd)
	flags := cmd.Flags()
	flags.StringVar(&c.network, "network", "", "Capture only on the NetworkAttachmentDefinition `[NAMESPACE/]NAME`")
	flags.BoolVar(&c.request.AllFrames, "all-frames", false, "Capture all frames from and to the workload")
	flags.StringVarP(&c.file, "write", "w", "", "Write the frames to this pcapng `file`, or with - to the standard output")
	flags.DurationVar(&c.request.Duration, "duration", 10*time.Minute, "End after this time, at most 1h")
	flags.IntVarP(&c.request.Count, "count", "c", 100_000, "End after this `number` of frames, at most 1000000")
	flags.StringVar(&c.daemons.pluginType, "plugin-type", "", "CNI plugin `type` that the daemons serve (default: ovn-dhcp if the network has that type, otherwise ovn-k8s-cni-overlay)")
	source.addDaemonNamespace(cmd, "the daemons' pods")
	flags.Var((*socketList)(&c.daemons.nodeSocket), "node-socket", "Query the node daemon on this Unix `socket` instead of through the API server; in a comma-separated list, put the socket of the pod's node first")
	completeFiles(cmd, "write", "node-socket")
	return cmd
}

func (c *captureCommand) run(ctx context.Context, args []string) error {
	if err := c.request.CheckLimits(); err != nil {
		return fmt.Errorf("flag --%w", err)
	}
	if c.file == "-" && term.IsTerminal(int(os.Stdout.Fd())) {
		return errors.New(`flag --write: "-": the standard output is a terminal; pipe it to a program, or name a file`)
	}
	workload, err := parseResourceOrAddress(args)
	if err != nil {
		return err
	}
	from, api, err := c.source.open()
	if err != nil {
		return err
	}
	c.daemons.api = api
	if dir, ok := from.(directorySource); ok {
		dir.SetPluginType(c.daemons.pluginType)
	}
	workload, c.network, err = c.source.resolve(ctx, from, workload, c.network)
	if err != nil {
		return err
	}
	pod, err := find(ctx, from, workload.kind, workload.namespace, workload.name)
	if err != nil {
		return err
	}
	if err := c.locateDaemons(ctx, pod); err != nil {
		return err
	}
	if err := c.completeRequest(ctx, newNADCache(from), workload, pod); err != nil {
		return err
	}
	out := &captureview.Output{Workload: workload.String(), Path: c.file, Stdout: os.Stdout, Stderr: os.Stderr, PlaceWidth: c.placeWidth}
	if workload.kind != "vm" {
		out.PodsNode = pod.Spec.NodeName
	}
	return captureview.Run(ctx, c.request, c.chooseNodes(from, workload, pod), out)
}

// locateDaemons finds the daemons' namespace. It comes first, because no other hint helps a user who may not reach them.
func (c *captureCommand) locateDaemons(ctx context.Context, pod *corev1.Pod) (err error) {
	d := &c.daemons
	if d.api == nil || d.nodeSocket != "" {
		return nil
	}
	d.namespace, err = daemonNamespace(ctx, d.api, d.namespace)
	if err == nil {
		_, err = d.api.PodsNamed(ctx, d.namespace, Program+"-node", pod.Spec.NodeName)
	}
	if apierrors.IsForbidden(err) {
		return fmt.Errorf("capture needs the rights to list pods and to use pods/exec in the daemons' namespace; ask a cluster administrator, "+
			"or set --daemon-namespace if you have these rights and the daemons are not in %s", cmp.Or(d.namespace, defaultNamespace))
	}
	return err
}

// checkNetwork returns an error if the capture would wait for a port that never comes.
func (c *captureCommand) checkNetwork(ctx context.Context, from cluster, workload resourceArg, pod *corev1.Pod) error {
	keys, err := attachmentKeys(ctx, from, pod)
	switch {
	case err != nil:
		return err
	case len(keys) == 0 && pod.Status.Phase == corev1.PodRunning:
		return fmt.Errorf("%s is on no network with ipam.type dhcp", workload)
	case len(keys) == 0: // Without Multus, a pod need not select the network of its coming ADD.
		return nil
	case !slices.ContainsFunc(keys, networkMatcher(ctx, from, c.network)):
		return fmt.Errorf("flag --network: %q: %s is on no such DHCP network; it has %s", c.network, workload, strings.Join(keys, ", "))
	}
	return nil
}

// completeRequest names the workload and its networks in the request, and finds out their plugin type.
func (c *captureCommand) completeRequest(ctx context.Context, from cluster, workload resourceArg, pod *corev1.Pod) error {
	if podend.Completed(pod) {
		return fmt.Errorf("%s has completed, so it has no frames", workload)
	}
	c.request.Namespace = pod.Namespace
	c.request.Pod = pod.Name
	if workload.kind == "vm" {
		c.request.VM = workload.name
	}
	if err := c.checkNetwork(ctx, from, workload, pod); err != nil {
		return err
	}
	keys, err := attachments(ctx, from, pod, c.network)
	if err != nil {
		return err
	}
	for _, key := range keys {
		c.placeWidth = max(c.placeWidth, len(capture.Place{Port: key}.String()))
	}
	namespace, name, _ := strings.Cut(podnet.NADName(keys[0]), "/")
	config, err := from.NADConfig(ctx, namespace, name)
	if err != nil && c.daemons.pluginType == "" {
		return fmt.Errorf("NetworkAttachmentDefinition %s/%s: %w (use --plugin-type to capture anyway)", namespace, name, err)
	}
	c.daemons.pluginType = nadconfig.Read(namespace+"/"+name, config, c.daemons.pluginType).PluginType
	if c.network == "" {
		return nil
	}
	for _, key := range keys {
		if nad := podnet.NADName(key); !slices.Contains(c.request.NADs, nad) {
			c.request.NADs = append(c.request.NADs, nad)
		}
	}
	return nil
}

// chooseNodes decides how to reach the node daemons.
func (c *captureCommand) chooseNodes(from cluster, workload resourceArg, pod *corev1.Pod) captureview.Nodes {
	d := c.daemons
	if d.nodeSocket == "" && d.api == nil {
		d.nodeSocket = wire.FindSocket(d.pluginType)
	}
	if d.nodeSocket != "" {
		return captureview.Nodes{
			First: strings.Split(d.nodeSocket, ","),
			Open:  func(socket string) captureview.Stream { return captureview.AtSocket(socket, c.request) },
		}
	}
	nodes := captureview.Nodes{
		Open: func(node string) captureview.Stream {
			return captureview.InPod(d.api, d.namespace, d.pluginType, node, c.request)
		},
		Follow: func(ctx context.Context, found func(string)) error { return followNodes(ctx, from, workload, found) },
	}
	if pod.Spec.NodeName != "" {
		nodes.First = []string{pod.Spec.NodeName}
	}
	return nodes
}

// followNodes reports the nodes of a workload's pods until ctx ends.
func followNodes(ctx context.Context, from cluster, workload resourceArg, found func(node string)) error {
	for {
		err := from.FollowPods(ctx, workload.namespace, "", func() {}, func(pod *corev1.Pod) {
			if resourceName(workload.kind, pod) == workload.name && pod.Spec.NodeName != "" && !podend.Completed(pod) {
				found(pod.Spec.NodeName)
			}
		})
		if err != nil {
			return err
		}
		if err := backoff.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
}
