// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/vmlabels"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/capture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/tracesocket"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/wire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/captureview"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/kubeuser"
)

// controllerSocket is where the controller answers by default. It is an abstract address, since the
// controller's container has nowhere to write.
const controllerSocket = "@ovn-dhcp-ipam-controller"

// daemons says how to reach the daemons: by a socket on this machine, or by "ask" in their pods.
// The API server decides who may run that there (pods/exec).
type daemons struct {
	api                          *kubeuser.User
	namespace                    string
	nodeSocket, controllerSocket string
	pluginType                   string
	// hidden says why the user may not find out the namespace; nil if it is known.
	hidden error
}

// chosenDaemonNamespace returns the value of --daemon-namespace, or "" if the command line doesn't have it.
func chosenDaemonNamespace(cmd *cobra.Command) string {
	if flag := cmd.Flag(daemonNamespaceFlag); flag.Changed {
		return flag.Value.String()
	}
	return ""
}

// daemonNamespace returns the namespace of the daemons' pods, given the value of --daemon-namespace.
func daemonNamespace(ctx context.Context, api *kubeuser.User, flag string) (string, error) {
	if flag != "" {
		return flag, nil
	}
	return api.DaemonNamespace(ctx, defaultNamespace)
}

// selectorLabels returns a function for the labels by which selectors see a pod, or nil for a directory. flag is as for daemonNamespace.
func selectorLabels(ctx context.Context, api *kubeuser.User, flag string) func(*corev1.Pod) vmlabels.View {
	if api == nil {
		return nil
	}
	return api.SelectorLabels(ctx, func() (string, error) { return daemonNamespace(ctx, api, flag) })
}

// locate finds the namespace of the daemons' pods, if it is needed.
func (d *daemons) locate(ctx context.Context) (err error) {
	if d.api == nil || d.nodeSocket != "" && d.controllerSocket != "" {
		return nil
	}
	d.namespace, err = daemonNamespace(ctx, d.api, d.namespace)
	if apierrors.IsForbidden(err) {
		d.hidden = err
		return nil
	}
	return err
}

// node asks a node's daemon.
func (d daemons) node(ctx context.Context, name string, q evidence.Question) ([]byte, error) {
	if d.nodeSocket != "" || d.api == nil {
		first, _, _ := strings.Cut(d.nodeSocket, ",") // the others are for comparison
		return tracesocket.Ask(ctx, cmp.Or(first, wire.FindSocket(d.pluginType)), q)
	}
	return d.exec(ctx, "node", name, q)
}

// controller asks the controller that leads. Others don't answer. Where each node is a zone, only its own
// controller knows its ports.
func (d daemons) controller(ctx context.Context, node string, q evidence.Question) ([]byte, error) {
	if d.controllerSocket != "" {
		first, _, _ := strings.Cut(d.controllerSocket, ",")
		return tracesocket.Ask(ctx, first, q)
	}
	answer, err := d.exec(ctx, "controller", node, q)
	if err == nil {
		return answer, nil
	}
	if node != "" && d.hasZones(ctx) {
		return nil, fmt.Errorf("zone %s: %w", node, err)
	}
	return d.exec(ctx, "controller", "", q)
}

// hasZones reports whether the daemons' pods show that each node is a zone.
func (d daemons) hasZones(ctx context.Context) bool {
	pods := d.readPods(ctx)
	return pods != nil && pods.HasZones
}

// readPods returns the state of the daemons' pods, or nil if they can't be read. It asks no daemon.
func (d daemons) readPods(ctx context.Context) *assess.Daemons {
	if d.hidden != nil || d.namespace == "" {
		return nil
	}
	h := newHealth()
	if d.api.EachDaemon(ctx, d.namespace, h.add) != nil {
		return nil
	}
	return &h.Daemons
}

// exec asks a daemon, node or controller, in its pods on a node. Node "" stands for all.
func (d daemons) exec(ctx context.Context, daemon, node string, q evidence.Question) ([]byte, error) {
	if d.hidden != nil {
		return nil, d.hidden
	}
	app := "ovn-dhcp-ipam-" + daemon // the pods' label app.kubernetes.io/name
	pods, err := d.api.PodsNamed(ctx, d.namespace, app, node)
	if err != nil {
		return nil, err
	}
	var failures []error
	for _, pod := range pods {
		if err := d.api.CheckKubelet(ctx, pod.Spec.NodeName); err != nil {
			failures = append(failures, err)
			continue
		}
		answer, err := d.execIn(ctx, pod.Name, kubeuser.DaemonContainer(&pod).Name, daemon, q)
		if err == nil || apierrors.IsForbidden(err) { // The other pods would be forbidden too.
			return answer, err
		}
		failures = append(failures, err)
	}
	if node != "" {
		app += " on node " + node
	}
	return nil, cmp.Or(errors.Join(failures...), fmt.Errorf("namespace %s has 0 running pods of %s", d.namespace, app))
}

// execIn asks the daemon in one pod.
func (d daemons) execIn(ctx context.Context, pod, container, daemon string, q evidence.Question) ([]byte, error) {
	question, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}
	return d.api.Exec(ctx, d.namespace, pod, container, d.askCommand(daemon, question)...)
}

// askCommand returns the command that asks a daemon from within its pod.
func (d daemons) askCommand(daemon string, question []byte) []string {
	return []string{"ovn-dhcp-ipam", "ask", "--plugin-type", d.pluginType, daemon, string(question)}
}

// socketList is the value of a flag that names Unix sockets, separated by commas.
type socketList string

func (l *socketList) String() string { return string(*l) }

func (*socketList) Type() string { return "string" }

// Set rejects an empty path in a list, as an unset shell variable leaves it.
func (l *socketList) Set(value string) error {
	if value != "" && slices.Contains(strings.Split(value, ","), "") {
		return errors.New("the list has an empty path")
	}
	*l = socketList(value)
	return nil
}

// ControllerSocket is where the controller answers by default.
const ControllerSocket = controllerSocket

func newAsk() *cobra.Command {
	var socket, pluginType string
	cmd := &cobra.Command{
		Use:   "ask (node | controller | services | crd | capture) QUESTION",
		Short: "Query a daemon on this machine (used by trace and capture)",
		Long:  "Query a daemon on this machine about a pod. trace and capture run this command in the daemons' pods.\nThe question and the answer are JSON. A capture ends when the standard input closes or falls silent.",
		RunE: func(cmd *cobra.Command, args []string) error {
			return askLocalDaemon(cmd.Context(), socket, pluginType, args)
		},
	}
	cmd.Flags().StringVar(&pluginType, "plugin-type", wire.OVNKubernetes, "CNI plugin `type` that the daemon serves")
	cmd.Flags().StringVar(&socket, "socket", "", "Unix `socket` of the daemon (default: the daemon's default socket)")
	return cmd
}

func askLocalDaemon(ctx context.Context, socket, pluginType string, arguments []string) error {
	if len(arguments) != 2 {
		return errors.New("two arguments are needed: ask node|controller|services|crd|capture QUESTION")
	}
	switch {
	case socket != "":
	case arguments[0] == "node", arguments[0] == "capture":
		socket = wire.FindSocket(pluginType)
	case arguments[0] == "controller":
		socket = controllerSocket
	case slices.Contains(optionalDaemons, arguments[0]):
		socket = OptionalDaemonSocket(arguments[0])
	default:
		return fmt.Errorf("%q must be node, controller, services, crd or capture", arguments[0])
	}
	if arguments[0] == "capture" {
		var r capture.Request
		if err := json.Unmarshal([]byte(arguments[1]), &r); err != nil {
			return fmt.Errorf("question: %w", err)
		}
		return captureview.Relay(ctx, captureview.AtSocket(socket, r), os.Stdin, os.Stdout)
	}
	var q evidence.Question
	if err := json.Unmarshal([]byte(arguments[1]), &q); err != nil {
		return fmt.Errorf("question: %w", err)
	}
	if q.OnlyDependencies {
		fmt.Println() // This is for askOutput.
	}
	answer, err := tracesocket.Ask(ctx, socket, q)
	if err != nil {
		return err
	}
	_, err = os.Stdout.Write(answer)
	return err
}
