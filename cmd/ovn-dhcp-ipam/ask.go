// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/wire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/trace"
)

// controllerSocket is where the controller answers by default. It is an abstract address, since the
// controller's container has nowhere to write.
const controllerSocket = "@ovn-dhcp-ipam-controller"

// daemons says how to reach the daemons: by a socket on this machine, or by "ask" in their pods.
// The API server decides who may run that there (pods/exec).
type daemons struct {
	api                          *kube.User
	namespace                    string
	nodeSocket, controllerSocket string
	pluginType                   string
}

// node asks a node's daemon.
func (d daemons) node(ctx context.Context, name string, q trace.Question) ([]byte, error) {
	if d.nodeSocket != "" || d.api == nil {
		return trace.Ask(ctx, cmp.Or(d.nodeSocket, wire.SocketPath(d.pluginType)), q)
	}
	return d.exec(ctx, "node", name, q)
}

// controller asks the controller that leads. Others don't answer. Where each node is a zone, its own controller
// knows most.
func (d daemons) controller(ctx context.Context, node string, q trace.Question) ([]byte, error) {
	if d.controllerSocket != "" {
		return trace.Ask(ctx, d.controllerSocket, q)
	}
	if answer, err := d.exec(ctx, "controller", node, q); err == nil {
		return answer, nil
	}
	return d.exec(ctx, "controller", "", q)
}

// exec asks a daemon, node or controller, in its pods on a node. Node "" stands for all.
func (d daemons) exec(ctx context.Context, daemon, node string, q trace.Question) ([]byte, error) {
	app := "ovn-dhcp-ipam-" + daemon // the pods' label app.kubernetes.io/name
	pods, err := d.api.PodsNamed(ctx, d.namespace, app, node)
	if err != nil {
		return nil, err
	}
	question, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}
	var failures []error
	for _, pod := range pods {
		answer, err := d.api.Exec(ctx, d.namespace, pod, "", "ovn-dhcp-ipam", "ask", "--plugin-type", d.pluginType, daemon, string(question))
		if err == nil {
			return answer, nil
		}
		failures = append(failures, err)
	}
	if node != "" {
		app += " on node " + node
	}
	return nil, cmp.Or(errors.Join(failures...), fmt.Errorf("namespace %s has 0 running pods of %s", d.namespace, app))
}

// runAsk asks a daemon on this machine.
func runAsk(ctx context.Context, args []string) error {
	flags := newUserFlags("ask node|controller QUESTION", "Ask a daemon on this machine about a pod, as trace does. Question and answer are JSON.")
	flags.addPluginType()
	var socket string
	flags.set.StringVar(&socket, "socket", "", "unix `socket` of the daemon (default: the daemon's own)")
	arguments, err := flags.parse(args)
	if err != nil {
		return err
	}
	if len(arguments) != 2 {
		return errors.New("two arguments are needed: ask node|controller QUESTION")
	}
	switch {
	case socket != "":
	case arguments[0] == "node":
		socket = wire.SocketPath(flags.pluginType)
	case arguments[0] == "controller":
		socket = controllerSocket
	default:
		return fmt.Errorf("%q must be node or controller", arguments[0])
	}
	var q trace.Question
	if err := json.Unmarshal([]byte(arguments[1]), &q); err != nil {
		return fmt.Errorf("question: %w", err)
	}
	answer, err := trace.Ask(ctx, socket, q)
	if err != nil {
		return err
	}
	_, err = os.Stdout.Write(answer)
	return err
}
