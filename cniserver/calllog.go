// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"log/slog"
	"strings"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cniresult"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// callNotes collects what a CNI call's line in the log says about its work. Each VLAN of a trunk has its own.
type callNotes struct {
	// network, mac and addresses are set as far as an ADD has come.
	network, mac string
	addresses    []string
	// steps has each step with its duration.
	steps []string
}

type callNotesKey struct{}

func withCallNotes(ctx context.Context) (context.Context, *callNotes) {
	notes := &callNotes{}
	return context.WithValue(ctx, callNotesKey{}, notes), notes
}

// callNotesOf returns the notes of the call that ctx belongs to. Work outside of a call gets notes that nobody reads.
func callNotesOf(ctx context.Context) *callNotes {
	if notes, ok := ctx.Value(callNotesKey{}).(*callNotes); ok {
		return notes
	}
	return &callNotes{}
}

func (n *callNotes) setAttachment(a state.Attachment, lease dhcp.Lease) {
	n.network = podnet.NADName(a.NADKey)
	n.mac = a.MAC
	n.addresses = cniresult.Addresses(a, lease)
}

// logCall logs the outcome of a call. Failures have a line of code of their own, since the log limits the rate of each.
func logCall(log *slog.Logger, message string, c cniCall, notes *callNotes, took time.Duration, err error) {
	pod := c.args["K8S_POD_NAMESPACE"] + "/" + c.args["K8S_POD_NAME"]
	log = log.With("command", c.command, "sandbox", c.containerID, "ifname", c.ifname, "pod", pod)
	if c.command == "ADD" {
		log = log.With("network", notes.network, "mac", notes.mac, "address", strings.Join(notes.addresses, ","))
	}
	log = log.With("took", took.Round(time.Millisecond))
	if len(notes.steps) > 0 {
		log = log.With("steps", strings.Join(notes.steps, ", "))
	}
	if err != nil {
		log.Warn(message, "err", err)
		return
	}
	log.Info(message, "err", err)
}
