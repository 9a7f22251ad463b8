// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package hooks is the seam between the node daemon's core and its observers. The core calls these functions, and imports no observer.
// Each hook does nothing until cniserver/observers.go sets it.
//
// A feature that decides who has an address is no observer, and belongs in the core, where the order of its steps can be read.
package hooks

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnicall"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/capture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/tracesocket"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Observers has all hooks. They are set before the daemon runs, and don't change afterwards.
type Observers struct {
	Add      Add
	Entry    Entry
	Commands Commands

	// NodeAddresses returns the addresses that the filters keep a port in audit mode from using, or nil while they are unknown.
	NodeAddresses func(state.Attachment) *state.NodeAddresses

	// Checks are the observers' work on single attachments.
	Checks []reconcile.Check
	// Each function of Work runs until the daemon stops. Those of WorkForCalls go on until the last CNI call has ended.
	Work, WorkForCalls []func(context.Context) error
	// PodUpdated is called for each version of the node's pods.
	PodUpdated []func(*corev1.Pod)
	Metrics    []prometheus.Collector
}

// Add has the hooks of an ADD and a DEL, in the order of the calls. args are the call's CNI_ARGS.
type Add struct {
	// Queued is called when an ADD enters its queue. The ADD calls forget when it ends.
	Queued func(ctx context.Context, args map[string]string, ifname string, conf *podnet.NetConf) (forget func())
	// Began is called before the steps of each attempt, with the error of its preparation, and again if a VLAN of its trunk fails.
	Began     func(ctx context.Context, args map[string]string, ifname string, conf *podnet.NetConf, err error)
	StepBegan func(a *state.Add, step string)
	StepEnded func(a *state.Add, step string, took time.Duration, err error)
	// Plugged is called as soon as the pod has its interface, before that carries a frame.
	Plugged func(context.Context, state.Attachment)
	// CheckMigration is the only hook that can fail an ADD. It rejects a migration to a node that doesn't reach the site.
	CheckMigration func(context.Context, *state.Add) error

	// SlowOffer is called once for an ADD that has no lease after a few seconds.
	SlowOffer func(state.Segment)
	// LastOffer returns roughly when the node has last heard an offer to any client.
	LastOffer func(state.Segment) time.Time
	// SiteOf returns what the node has last measured between an attachment and the site.
	SiteOf func(state.Attachment) (sitereport.Verdict, entryproblem.Problem)
	// HasAnsweredSince reports whether the node's probes have seen an attachment's next hop answer after some time.
	HasAnsweredSince func(state.Attachment, time.Time) bool
	// Waiting is called repeatedly for an ADD that has long been waiting for a DHCP server or an IPv6 router.
	Waiting []func(context.Context, *state.Add, evidence.Add)
	// ExplainSilence returns the beginning of the error of an ADD to which no DHCP server has replied. vm is empty for a plain pod.
	ExplainSilence func(vm string, add evidence.Add) string

	// SiteReport returns the reachability with which the ADD writes its entry.
	SiteReport func(*state.Add) sitereport.Report
	// Live is called when the record says that the ADD has succeeded.
	Live func(*state.Add)
	// Ended is called with the outcome of the runtime's ADD. nad is empty if the ADD has failed before it knew its NAD.
	Ended func(ctx context.Context, c cnicall.Call, nad string, began time.Time, err error)

	// Leaving is called at the beginning of a DEL, and Unplugging before the interface is removed.
	Leaving    func(context.Context, state.Attachment) error
	Unplugging func(state.Attachment)
}

// OnWaiting calls the functions in Waiting.
func (h *Add) OnWaiting(ctx context.Context, a *state.Add, facts evidence.Add) {
	for _, waiting := range h.Waiting {
		waiting(ctx, a, facts)
	}
}

// Entry has the hooks by which observers add to what the node writes into the entry of a running workload.
type Entry struct {
	// Each function of Inspect returns further problems of an attachment. It gets those that have been found so far.
	Inspect []func(ctx context.Context, a state.Attachment, found []entryproblem.Problem) []entryproblem.Problem
	// Measured returns the result of the probes to the site. The problem has no reason if there is none. Until ok is true, the entry
	// keeps what it says.
	Measured func(state.Attachment) (report sitereport.Report, problem entryproblem.Problem, ok bool)
}

// Commands has the hooks that answer the commands on the daemon's socket.
type Commands struct {
	// Answer answers a question of trace or audit. The core adds the node's name, its dependencies and its disabled observers.
	Answer  func(context.Context, evidence.Question) evidence.Node
	Dump    func(context.Context, io.Writer) error
	Capture tracesocket.CaptureFunc
}

// None returns the hooks of a daemon without observers.
func None() *Observers {
	unknown := sitereport.Report{Verdict: sitereport.Unknown}
	return &Observers{
		NodeAddresses: func(state.Attachment) *state.NodeAddresses { return nil },
		Add: Add{
			Queued:         func(context.Context, map[string]string, string, *podnet.NetConf) func() { return func() {} },
			Began:          func(context.Context, map[string]string, string, *podnet.NetConf, error) {},
			StepBegan:      func(*state.Add, string) {},
			StepEnded:      func(*state.Add, string, time.Duration, error) {},
			Plugged:        func(context.Context, state.Attachment) {},
			CheckMigration: func(context.Context, *state.Add) error { return nil },
			SlowOffer:      func(state.Segment) {},
			LastOffer:      func(state.Segment) time.Time { return time.Time{} },
			SiteOf: func(state.Attachment) (sitereport.Verdict, entryproblem.Problem) {
				return sitereport.Unknown, entryproblem.Problem{}
			},
			HasAnsweredSince: func(state.Attachment, time.Time) bool { return false },
			ExplainSilence:   func(string, evidence.Add) string { return "no offer has arrived" },
			SiteReport:       func(*state.Add) sitereport.Report { return unknown },
			Live:             func(*state.Add) {},
			Ended:            func(context.Context, cnicall.Call, string, time.Time, error) {},
			Leaving:          func(context.Context, state.Attachment) error { return nil },
			Unplugging:       func(state.Attachment) {},
		},
		Entry: Entry{
			Measured: func(state.Attachment) (sitereport.Report, entryproblem.Problem, bool) {
				return unknown, entryproblem.Problem{}, true
			},
		},
		Commands: Commands{
			Answer: func(context.Context, evidence.Question) evidence.Node { return evidence.Node{} },
			Dump: func(_ context.Context, w io.Writer) error {
				_, err := fmt.Fprintln(w, "The node daemon writes no dump, because the observer trace is turned off on this node.")
				return err
			},
			Capture: func(context.Context, capture.Request, func(capture.Record) error) error {
				return errors.New("the observer capture is turned off on this node")
			},
		},
	}
}
