// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// The lease times that hosts ask for. udhcpc accepts none below shortLease.
const (
	shortLease = 30 * time.Second
	longLease  = time.Hour
)

// udhcpcScript leaves a device's further addresses alone.
const udhcpcScript = `#!/bin/sh
case $1 in
deconfig) ip -4 address flush dev $interface label $interface ;;
bound)
	ip address replace $ip/$mask dev $interface
	ip route append default via $router dev $interface ;;
esac
`

// udhcpc is the DHCP client of one device of a linuxHost.
type udhcpc struct{ *lab.Process }

func (w *world) udhcpcScriptPath() string { return filepath.Join(w.Lab.Dir, "udhcpc.sh") }

// lease starts a DHCP client on a device, and waits until that has an address.
func (h *linuxHost) lease(device string, leaseTime time.Duration, clientArgs ...string) {
	w := h.w
	cmd := w.Lab.InNetns(context.Background(), h.netns, "busybox", "udhcpc", "-f", "-i", device, "-s", w.udhcpcScriptPath(),
		"-T", "2", "-A", "1", "-x", fmt.Sprint("lease:", leaseTime.Seconds()))
	cmd.Args = append(cmd.Args, clientArgs...)
	process, err := lab.StartProcess(cmd, filepath.Join(w.Lab.Dir, h.netns+"-"+device+".log"))
	w.must(err)
	h.clients[device] = &udhcpc{process}
	poll.Within(w.t, probeTimeout, func() error {
		_, err := h.addressOn(device)
		return err
	})
}

// stopClient ends a device's DHCP client without a RELEASE.
func (h *linuxHost) stopClient(device string) {
	h.w.must(h.clients[device].Cmd.Process.Kill())
	<-h.clients[device].Ended
	delete(h.clients, device)
}

func (h *linuxHost) signalClients(signal syscall.Signal) {
	for _, client := range h.clients {
		h.w.must(client.Cmd.Process.Signal(signal))
	}
}

// renewByUnicast has the client renew its lease. It returns an error if the client has to fall back to a broadcast.
func (c *udhcpc) renewByUnicast(ctx context.Context) error {
	before, err := os.ReadFile(c.Log)
	if err != nil {
		return err
	}
	if err := c.Cmd.Process.Signal(syscall.SIGUSR1); err != nil {
		return err
	}
	var logged string
	err = poll.Wait(ctx, func() error {
		all, err := os.ReadFile(c.Log)
		logged = strings.TrimPrefix(string(all), string(before))
		if !strings.Contains(logged, "obtained") {
			return errors.Join(err, fmt.Errorf("the client has no answer: %q", logged))
		}
		return nil
	})
	if err == nil && strings.Contains(logged, "broadcasting") {
		return fmt.Errorf("only a broadcast was answered: %q", logged)
	}
	return err
}
