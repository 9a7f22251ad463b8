// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cnicall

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

// Notes collects what a CNI call's line in the log says about its work. Each VLAN of a trunk has its own.
type Notes struct {
	// Network, mac and addresses are set as far as an ADD has come.
	Network, mac string
	addresses    []string
	// Steps has each step with its duration.
	Steps []string
}

type notesKey struct{}

// WithNotes returns the context for a call, and the notes that its work fills in.
func WithNotes(ctx context.Context) (context.Context, *Notes) {
	notes := &Notes{}
	return context.WithValue(ctx, notesKey{}, notes), notes
}

// NotesOf returns the notes of the call that ctx belongs to. Work outside of a call gets notes that nobody reads.
func NotesOf(ctx context.Context) *Notes {
	if notes, ok := ctx.Value(notesKey{}).(*Notes); ok {
		return notes
	}
	return &Notes{}
}

// SetAttachment notes the network and the addresses of an ADD.
func (n *Notes) SetAttachment(a state.Attachment, lease dhcp.Lease) {
	n.Network = podnet.NADName(a.NADKey)
	n.mac = a.MAC
	n.addresses = cniresult.Addresses(a, lease)
}

// Log logs the outcome of a call. Failures have a line of code of their own, since the log limits the rate of each.
func Log(log *slog.Logger, message string, c Call, notes *Notes, took time.Duration, err error) {
	pod := c.Args["K8S_POD_NAMESPACE"] + "/" + c.Args["K8S_POD_NAME"]
	log = log.With("command", c.Command, "sandbox", c.ContainerID, "ifname", c.IfName, "pod", pod)
	if c.Command == "ADD" {
		log = log.With("network", notes.Network, "mac", notes.mac, "address", strings.Join(notes.addresses, ","))
	}
	log = log.With("took", took.Round(time.Millisecond))
	if len(notes.Steps) > 0 {
		log = log.With("steps", strings.Join(notes.Steps, ", "))
	}
	if err != nil {
		log.Warn(message, "err", err)
		return
	}
	log.Info(message, "err", err)
}
