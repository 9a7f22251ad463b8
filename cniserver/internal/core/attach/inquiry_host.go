// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/newaddress"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/nodeaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// offerWait is how long a server gets to offer an address to a chosen MAC address. It doesn't ping one that the client has leased.
// The second question gets less time, because the port no longer loses frames by then.
const offerWait, offerByClientIDWait = time.Second, 500 * time.Millisecond

// decideOnNodePort is decideOn with a new port of the node.
func (q *inquiry) decideOnNodePort(ctx context.Context) newaddress.Decision {
	q.isPortNew = true
	return q.decideOn(ctx, q.s.withNodePort)
}

// decideOn is decide for the stages whose questions need a link. It opens none if there is nothing to ask.
func (q *inquiry) decideOn(ctx context.Context, withLink linkOpener) newaddress.Decision {
	q.refresh(ctx)
	d := newaddress.Decide(q.facts)
	if d.Outcome != newaddress.Ask {
		return d
	}
	err := withLink(ctx, q.a, func(link *dhcp.Link) error {
		q.link = link
		d = q.decide(ctx)
		return nil
	})
	if q.link != nil { // A port that can't be removed changes nothing about the address.
		return d
	}
	q.facts.IsOfferAsked, q.facts.IsOfferByClientIDAsked = true, true
	q.facts.Host = newaddress.Host{At: time.Now(), Err: err}
	return q.decide(ctx)
}

// askOffer asks what the server offers to the workload's MAC address. clientID is that of dhcp.Config. What is known about the host
// still holds unless the server offers another address than before.
func (q *inquiry) askOffer(ctx context.Context, clientID []byte, wait time.Duration) {
	offer := probe.AskOffer(ctx, q.link, dhcp.Config{HardwareAddr: q.facts.MAC, ClientID: clientID}, wait)
	if offer.Addr.IsValid() && offer.Addr != q.facts.Addr {
		q.lease, q.facts.Addr, q.facts.Host = offer, offer.Addr, newaddress.Host{}
	}
}

// askPool asks for an offer to the node's own port.
func (q *inquiry) askPool(ctx context.Context) (answer probe.Answer) {
	// The answer stays Unknown if there is no port to ask from.
	_ = q.s.withNodePort(ctx, q.a, func(link *dhcp.Link) error {
		answer = probe.No
		stranger := dhcp.Config{HardwareAddr: link.HardwareAddr(), OVNRelay: q.a.Segment().IsRouted()}
		if probe.AskOffer(ctx, link, stranger, probe.LongestOfferWait).Addr.IsValid() {
			answer = probe.Yes
		}
		return nil
	})
	return answer
}

// askHost probes for the address. If the same host answers as before, what is known about it still holds.
func (q *inquiry) askHost(ctx context.Context) {
	on := q.a.Segment()
	replies := &probe.Replies{Link: (*rawlink.Link)(q.link), Addr: q.facts.Addr.Addr(), IsPortNew: q.isPortNew}
	replies.Ignores = func(mac net.HardwareAddr) bool { return !bytes.Equal(mac, q.facts.MAC) }
	switch q.facts.Stage {
	case newaddress.BeforePort:
		replies.To = q.facts.MAC
	case newaddress.Offered: // The switches have just learned the MAC address here, so only a broadcast reaches the other host.
		replies.Replier = q.facts.Host.MAC
	default:
		replies.Ignores, replies.Replier = q.s.isNoRival(q.a), q.s.hosts.Replier(on, replies.Addr)
	}
	mac, err := replies.FindHost(ctx, q.lease.NextHop(), q.policy)
	h := &q.facts.Host
	switch {
	case bytes.Equal(mac, h.MAC):
	case mac == nil && err == nil:
		*h = newaddress.Host{Former: h.MAC, WasProxy: h.IsProxy.Answer == probe.Yes}
	default:
		*h = newaddress.Host{MAC: mac, HasCausedDecline: q.s.hosts.HasCausedDecline(on, mac, replies.Addr)}
	}
	h.At, h.HasReply, h.Err = time.Now(), replies.Replier != nil, err
	q.rememberHost()
}

// askNextHopAnswers probes for the next hop on the link on which a host has stopped answering.
func (q *inquiry) askNextHopAnswers(ctx context.Context) {
	h, link, nextHop := &q.facts.Host, (*rawlink.Link)(q.link), q.lease.NextHop()
	h.NextHopAnswers.IsAsked = true
	if nextHop.IsValid() {
		h.NextHopAnswers.Answer = probe.Yes
		if err := probe.AskNextHop(ctx, link, nextHop); err != nil {
			h.NextHopAnswers.Answer = probe.No
			q.hostErr = fmt.Errorf("the host with MAC address %s has stopped answering, but the next hop %s doesn't answer either: %w", h.Former, nextHop, err)
		}
	}
	q.rememberHost()
}

// rememberHost records for later ADDs who answers for a leased address. A host that may still be present stays on record.
func (q *inquiry) rememberHost() {
	if h := q.facts.Host; q.facts.Stage == newaddress.Leased && (h.MAC != nil || !h.MayBePresent()) {
		q.s.hosts.SetReplier(q.a.Segment(), q.facts.Addr.Addr(), h.MAC)
	}
}

func (q *inquiry) askProxy(ctx context.Context) {
	h := &q.facts.Host
	h.IsProxy = newaddress.Answer{IsAsked: true, Answer: probe.AskIfProxy(ctx, (*rawlink.Link)(q.link), q.lease, h.MAC)}
	if h.IsProxy.Answer == probe.Yes {
		q.s.log.Info("a host answers ARP for unrelated addresses, as with proxy ARP; ignoring its replies to probes", "mac", h.MAC.String(), "network", q.a.Network)
		q.s.hosts.AddProxy(q.a.Segment(), h.MAC)
		q.s.hosts.SetReplier(q.a.Segment(), q.facts.Addr.Addr(), nil)
	}
}

// askKind looks for the host among the cluster's pods. It has to list them all, unless the host is on this node.
func (q *inquiry) askKind(ctx context.Context) {
	h := &q.facts.Host
	var pods []*corev1.Pod
	for _, a := range q.s.attachments.All() {
		if a.MAC == h.MAC.String() && a.Segment() == q.a.Segment() && a.Key() != q.a.Key() {
			if pod, _ := q.s.pods.PodOf(ctx, a); pod != nil { // After an error, the list decides.
				pods = append(pods, pod)
			}
		}
	}
	var err error
	if len(pods) == 0 {
		pods, err = q.s.pods.ListAll(ctx)
	}
	h.Kind = kindOfHost(pods, q.s.pods.Annotation(), q.facts)
	if err != nil {
		h.Kind, q.hostErr = newaddress.UnreadableKind, err
	}
}

// kindOfHost says whether the host that has answered is one of these pods. Linux answers for an address on any of its interfaces, so
// the MAC address and the IP address may be in different entries.
func kindOfHost(pods []*corev1.Pod, key podnet.AnnotationKey, f newaddress.Facts) newaddress.HostKind {
	kind, mac := newaddress.OutsideHost, f.Host.MAC.String()
	for _, pod := range pods {
		if !strings.Contains(key.Value(pod), mac) {
			continue
		}
		hasMAC, hasAddr := false, false
		networks, _ := key.Networks(pod) // The controller reports what is unreadable.
		for _, nadKey := range networks.Keys() {
			e, _, _ := networks.Entry(nadKey)
			hasMAC = hasMAC || e.MAC.String() == mac || slices.ContainsFunc(e.Stations, func(s podnet.Station) bool { return s.MAC == mac })
			hasAddr = hasAddr || portaddr.OfPort(e, podnet.VMName(pod) != "").Has(f.Addr.Addr(), isHeld)
		}
		if hasMAC && hasAddr {
			return newaddress.WorkloadWithAddress
		}
		if hasMAC {
			kind = newaddress.WorkloadWithoutAddress
		}
	}
	return kind
}

// nodeWith returns the name of the node that has an address, or "" if there is none, or if the nodes can't be read quickly.
func (s *Attacher) nodeWith(ctx context.Context, addr netip.Addr) (found string) {
	const nodesWait = 2 * time.Second
	if s.followNodes == nil {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, nodesWait)
	defer cancel()
	_ = s.followNodes(ctx, func(name string, node *corev1.Node) {
		interfaces, _ := nodeaddr.Of(nodeaddr.EvidenceIn(node)) // The controller logs the parts that are invalid.
		if slices.ContainsFunc(interfaces, func(i nodeaddr.Interface) bool { return i.Has(addr) }) {
			found = name
		}
	}, cancel)
	return found
}
