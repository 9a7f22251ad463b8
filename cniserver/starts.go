// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"cmp"
	"errors"
	"time"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/starts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/metrics/bynetwork"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// vlanError is the error of a tagged VLAN's ADD, with that VLAN's network.
type vlanError struct {
	error
	conf *podnet.NetConf
}

func (e *vlanError) Unwrap() error { return e.error }

// noBridgeError says that the node can't attach anything to a segment. It has the code of an invalid configuration, although
// the node may be what is wrong.
type noBridgeError struct{ error }

func (e *noBridgeError) Unwrap() error { return e.error }

// recordStart notes the outcome of the runtime's ADD. nad is empty if the ADD has failed before it knew its NAD.
func (s *Server) recordStart(c cniCall, nad string, began time.Time, result error) {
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
	add := starts.Add{Subject: subject, UID: uid, IfName: c.ifname, Began: began, IgnoredBy: leases.IgnoringServer(result)}
	s.starts.Failed(add, result, isInvalidRequest(result))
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
	if _, ok := errors.AsType[*noBridgeError](err); ok {
		return false
	}
	code := cnierr.Convert(err).Code
	return code == types.ErrInvalidNetworkConfig || code == types.ErrInvalidEnvironmentVariables || selection.IsBlamed(err) || cnierr.IsTaken(err)
}
