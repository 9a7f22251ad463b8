// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// UnansweredAdd is what a node knows when no DHCP server has replied to an ADD.
type UnansweredAdd struct {
	Conf *podnet.NetConf
	MAC  string
	IsVM bool
	// AnsweringServer has answered another client on the node meanwhile. It is the zero Addr if none has.
	AnsweringServer netip.Addr
	// HasLeases says that another workload on the node has had a lease on the segment. HasServerStopped says that the server of
	// that lease no longer answers a test that it used to answer.
	HasLeases, HasServerStopped bool
	// WasServed says that the workload has had a lease on the network before.
	WasServed bool
	// SiteAnswers says that the site answers another workload on the node and segment. CutOff is the node's message about
	// workloads there that don't reach the site, or "".
	SiteAnswers bool
	CutOff      string
}

// OfUnansweredAdd returns the finding for the error or Event of an ADD.
func OfUnansweredAdd(add UnansweredAdd) finding.Finding {
	client := dhcpClient{need: needsLease, macText: add.MAC, isVM: add.IsVM, isStarting: true, isAskedFor: true, wasServed: add.WasServed}
	f := serverFacts{conf: add.Conf, siteAnswers: add.SiteAnswers, holdersServer: add.AnsweringServer, client: client}
	f.hasLeases = add.HasLeases
	f.ignoresHolder = add.HasServerStopped
	if add.CutOff != "" && !add.SiteAnswers {
		f.cutOff = new(failed(podevent.SiteUnreachable, "other workloads on the node don't reach the site either: %s", add.CutOff))
	}
	return f.judge().Finding
}
