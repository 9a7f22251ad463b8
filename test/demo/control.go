// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/rpc"
	"sync"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
)

// control lets the user's shell stop and start the DHCP server and the virtual machine.
type control struct {
	ctx   context.Context
	mu    sync.Mutex
	dhcp  *lab.DHCPServer
	guest *lab.Guest
}

// serveControl serves calls in the background until the process ends.
func serveControl(f folder, c *control, pods *podControl) error {
	server := rpc.NewServer()
	if err := server.RegisterName("Demo", c); err != nil {
		return err
	}
	if err := server.RegisterName("Pods", pods); err != nil {
		return err
	}
	listener, err := net.Listen("unix", f.control())
	if err != nil {
		return err
	}
	go server.Accept(listener)
	return nil
}

// callControl calls a method of the running demo, and prints its reply.
func callControl(f folder, method, args string) error {
	client, err := rpc.Dial("unix", f.control())
	if err != nil {
		return fmt.Errorf("connect to the demo: %w", err)
	}
	defer client.Close()
	var reply string
	if err := client.Call(method, args, &reply); err != nil {
		return err
	}
	fmt.Print(reply)
	return nil
}

// DHCP stops, starts or restarts the DHCP server.
func (c *control) DHCP(action string, _ *string) error {
	return c.apply(action, c.dhcp.Stop, c.dhcp.Start)
}

// VM stops, starts or restarts the guest. Its pod stays attached.
func (c *control) VM(action string, _ *string) error {
	stop := func() error { return c.guest.Stop(c.ctx) }
	return c.apply(action, stop, c.guest.Start)
}

func (c *control) apply(action string, stop func() error, start func(context.Context) error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch action {
	case "stop":
		return stop()
	case "start":
		return start(c.ctx)
	case "restart":
		return errors.Join(stop(), start(c.ctx))
	}
	return fmt.Errorf("action %q: must be stop, start or restart", action)
}
