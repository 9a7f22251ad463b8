// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/containernetworking/cni/pkg/types"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/diag"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/starts"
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

// vlanError is the error of a tagged VLAN's ADD, with that VLAN's network.
type vlanError struct {
	error
	conf *podnet.NetConf
}

func (e *vlanError) Unwrap() error { return e.error }

// recordStart notes the outcome of the runtime's ADD. nad is empty if the ADD has failed before it knew its NAD.
func (s *Server) recordStart(ctx context.Context, c cniCall, nad string, began time.Time, result error) {
	pod, uid, err := c.podName()
	if err != nil {
		return
	}
	if result == nil {
		nic, _ := s.attachments.Get(c.key())
		for _, a := range append(s.attachments.VLANsOf(nic), nic) {
			s.starts.Succeeded(starts.Add{Subject: s.subjectOf(a), UID: uid, IfName: c.ifname, Began: began})
			s.recordLease(a)
		}
		return
	}
	if cnierr.Convert(result).Code == types.ErrUnknownContainer { // The pod is gone.
		return
	}
	subject := finding.Subject{Kind: finding.Workload, Namespace: pod.Namespace, Name: pod.Name, Node: s.cfg.NodeName}
	if conf := s.failedNetwork(c, result); conf != nil {
		subject.Network = cmp.Or(conf.NADName, nad)
		if subject.Network == "" {
			subject.Network = s.likelyNAD(pod.Namespace, conf.Name)
		}
		subject.Segment = bynetwork.SegmentName(state.SegmentOf(conf.Link()))
	}
	a := state.Attachment{Namespace: pod.Namespace, Pod: pod.Name, UID: uid, IfName: c.ifname}
	a.NADKey = subject.Network
	add := diag.DescribeFailure(&state.Add{}, "", result)
	if step, ok := errors.AsType[*stepError](result); ok {
		step.add.Reason = add.Reason // A dependency's fault is added to the error later.
		a = step.attachment
		add = step.add
	}
	start := starts.Add{Subject: subject, UID: a.UID, IfName: c.ifname, Began: began}
	// An ADD that was called off, or has found no turn or no API, shows nothing about the pod or its network.
	showsCause := (add.Step != "" || add.InvalidConfig || add.NodeFull || add.Reason != "") && !errors.Is(result, context.Canceled)
	if !showsCause {
		s.starts.Failed(start, starts.Failure{InvalidRequest: isInvalidRequest(result), Exchange: add.DHCP})
		return
	}
	s.reportAdd(ctx, a, start, add, isInvalidRequest(result))
}

// recordWaitingAdd notes an ADD to which no DHCP server or IPv6 router has replied so far.
func (s *Server) recordWaitingAdd(ctx context.Context, a *state.Add, add evidence.Add) {
	s.recent.Waiting(a, add.DHCP)
	start := starts.Add{Subject: s.subjectOf(a.Attachment), UID: a.UID, IfName: cmp.Or(trunk.ParentOf(a.IfName), a.IfName)}
	start.Subject.Network = podnet.NADName(a.NADKey)
	s.reportAdd(ctx, a.Attachment, start, add, false)
}

// reportAdd gives the finding of a failed or waiting ADD to the metric, and creates the Event that status and health read.
func (s *Server) reportAdd(ctx context.Context, a state.Attachment, start starts.Add, add evidence.Add, isInvalid bool) {
	const eventTimeout = 2 * time.Second // The runtime is waiting for the ADD's error.
	add.Error = plaintext.Shorten(add.Error, evidence.MaxAddText)
	f := assess.OfAdd(a.VM, add)
	since, isNews := s.starts.Failed(start, starts.Failure{Finding: f, IsWaiting: add.Error == "", InvalidRequest: isInvalid, Exchange: add.DHCP})
	if !isNews || a.UID == "" {
		return
	}
	add.Began = since
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), eventTimeout)
	defer cancel()
	fact := evidence.AddFact{Fact: podevent.Fact{Attachment: a.NADKey}, Add: &add}
	s.pods.EventWithFact(ctx, a, fact, corev1.EventTypeWarning, f.Reason, f.Message()+"; what to do: "+f.Advice())
}

// likelyNAD returns the NAD by which a namespace's other pods on this node use a network, or "" if there are none or they use
// several. An ADD that gives up in its queue hasn't looked its own NAD up, but has waited behind such pods.
func (s *Server) likelyNAD(namespace, network string) string {
	nad := ""
	for _, a := range s.attachments.All() {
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
func (s *Server) recordLease(a state.Attachment) {
	if a.IsLive() && s.syncer.ExpectedEntry(a).DHCP.Server.IsValid() {
		s.starts.Leased(s.subjectOf(a))
	}
}

// failedNetwork returns the network on which an ADD has failed, or nil if its configuration is invalid.
func (s *Server) failedNetwork(c cniCall, err error) *podnet.NetConf {
	if tagged, ok := errors.AsType[*vlanError](err); ok {
		return tagged.conf
	}
	config, _ := c.netConf(s.cfg.PluginType) // The ADD has returned this error.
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
