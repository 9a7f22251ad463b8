// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package starts

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/containernetworking/cni/pkg/types"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/attach"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnicall"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/portsync"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/problems"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/metrics/bynetwork"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Reporter feeds a Tracker with the outcomes of ADDs, and creates the Events about those that fail.
type Reporter struct {
	Node, PluginType string
	Tracker          *Tracker
	Attachments      *state.Store
	Syncer           *portsync.Syncer
	// Event is podapi.Writer.EventWithFact. If it is nil, no Events are created.
	Event func(ctx context.Context, a state.Attachment, fact any, eventType, reason, message string)
}

// Run notes the networks on which the node's workloads have leases, and then runs the Tracker.
func (r *Reporter) Run(ctx context.Context) error {
	r.Attachments.Survey(r.recordLease)
	return r.Tracker.Run(ctx)
}

// AddEnded notes the outcome of the runtime's ADD. nad is empty if the ADD has failed before it knew its NAD.
func (r *Reporter) AddEnded(ctx context.Context, c cnicall.Call, nad string, began time.Time, result error) {
	pod, uid, err := c.PodName()
	if err != nil {
		return
	}
	if result == nil {
		nic, _ := r.Attachments.Get(c.Key())
		for _, a := range append(r.Attachments.VLANsOf(nic), nic) {
			r.Tracker.Succeeded(Add{Subject: problems.SubjectOf(r.Node, a), UID: uid, IfName: c.IfName, Began: began})
			r.recordLease(a)
		}
		return
	}
	if cnierr.Convert(result).Code == types.ErrUnknownContainer { // The pod is gone.
		return
	}
	subject := finding.Subject{Kind: finding.Workload, Namespace: pod.Namespace, Name: pod.Name, Node: r.Node}
	if conf := r.failedNetwork(c, result); conf != nil {
		subject.Network = cmp.Or(conf.NADName, nad)
		if subject.Network == "" {
			subject.Network = r.likelyNAD(pod.Namespace, conf.Name)
		}
		subject.Segment = bynetwork.SegmentName(state.SegmentOf(conf.Link()))
	}
	a := state.Attachment{Namespace: pod.Namespace, Pod: pod.Name, UID: uid, IfName: c.IfName}
	a.NADKey = subject.Network
	add := attach.DescribeFailure(&state.Add{}, "", result)
	if step, ok := errors.AsType[*attach.StepError](result); ok {
		step.Add.Reason = add.Reason // A dependency's fault is added to the error later.
		a = step.Attachment
		add = step.Add
	}
	start := Add{Subject: subject, UID: a.UID, IfName: c.IfName, Began: began}
	// An ADD that was called off, or has found no turn or no API, shows nothing about the pod or its network.
	showsCause := (add.Step != "" || add.InvalidConfig || add.NodeFull || add.Reason != "") && !errors.Is(result, context.Canceled)
	if !showsCause {
		r.Tracker.Failed(start, Failure{InvalidRequest: isInvalidRequest(result), Exchange: add.DHCP})
		return
	}
	r.reportAdd(ctx, a, start, add, isInvalidRequest(result))
}

// AddWaiting notes an ADD to which no DHCP server or IPv6 router has replied so far.
func (r *Reporter) AddWaiting(ctx context.Context, a *state.Add, add evidence.Add) {
	start := Add{Subject: problems.SubjectOf(r.Node, a.Attachment), UID: a.UID, IfName: cmp.Or(trunk.ParentOf(a.IfName), a.IfName)}
	start.Subject.Network = podnet.NADName(a.NADKey)
	r.reportAdd(ctx, a.Attachment, start, add, false)
}

// reportAdd gives the finding of a failed or waiting ADD to the metric, and creates the Event that status and health read.
func (r *Reporter) reportAdd(ctx context.Context, a state.Attachment, start Add, add evidence.Add, isInvalid bool) {
	const eventTimeout = 2 * time.Second // The runtime is waiting for the ADD's error.
	add.Error = plaintext.Shorten(add.Error, evidence.MaxAddText)
	f := assess.OfAdd(a.VM, add)
	since, isNews := r.Tracker.Failed(start, Failure{Finding: f, IsWaiting: add.Error == "", InvalidRequest: isInvalid, Exchange: add.DHCP})
	if !isNews || a.UID == "" || r.Event == nil {
		return
	}
	add.Began = since
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), eventTimeout)
	defer cancel()
	fact := evidence.AddFact{Fact: podevent.Fact{Attachment: a.NADKey}, Add: &add}
	r.Event(ctx, a, fact, corev1.EventTypeWarning, f.Reason, f.Message()+"; what to do: "+f.Advice())
}

// likelyNAD returns the NAD by which a namespace's other pods on this node use a network, or "" if there are none or they use
// several. An ADD that gives up in its queue hasn't looked its own NAD up, but has waited behind such pods.
func (r *Reporter) likelyNAD(namespace, network string) string {
	nad := ""
	for _, a := range r.Attachments.All() {
		if a.Namespace != namespace || a.Network != network {
			continue
		}
		if nad != "" && nad != podnet.NADName(a.NADKey) {
			return ""
		}
		nad = podnet.NADName(a.NADKey)
	}
	return nad
}

// recordLease notes that an attachment's network works, if it has a lease from a DHCP server.
func (r *Reporter) recordLease(a state.Attachment) {
	if a.IsLive() && r.Syncer.ExpectedEntry(a).DHCP.Server.IsValid() {
		r.Tracker.Leased(problems.SubjectOf(r.Node, a))
	}
}

// failedNetwork returns the network on which an ADD has failed, or nil if its configuration is invalid.
func (r *Reporter) failedNetwork(c cnicall.Call, err error) *podnet.NetConf {
	if tagged, ok := errors.AsType[*attach.VLANError](err); ok {
		return tagged.Conf
	}
	config, _ := c.NetConf(r.PluginType) // The ADD has returned this error.
	return config.Conf
}

// isInvalidRequest reports whether an ADD has failed because of what its pod or NAD asks for.
func isInvalidRequest(err error) bool {
	if cnierr.ReasonOf(err) == podevent.NoBridgeMapping { // It has the code of an invalid configuration, but the node may be at fault.
		return false
	}
	code := cnierr.Convert(err).Code
	return code == types.ErrInvalidNetworkConfig || code == types.ErrInvalidEnvironmentVariables || selection.IsBlamed(err) || cnierr.IsTaken(err)
}
