// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitesurvey"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	// sourceSurveyTimeout ends the source's questions early enough for the target to repeat them within its ADD.
	sourceSurveyTimeout = 8 * time.Second
	// surveysAtOnce allows for the VLANs of a trunk, which are surveyed side by side.
	surveysAtOnce = 16
)

// SurveyCheck returns the work of a migration's source, which tells the target what the site answers here.
func (m *Monitor) SurveyCheck() reconcile.Check {
	return reconcile.Check{
		Name: "survey the site for a migration", Run: reconcile.Once(m.replyToTarget),
		DueOnUpdate: func(pod *corev1.Pod, a state.Attachment) bool {
			_, isDue := dueSurvey(m.cfg.Pods.Annotation().Value(pod), a)
			return isDue
		},
		Unlocked: true, AtOnce: surveysAtOnce, Timeout: sourceSurveyTimeout + state.WorkTimeout, FirstRetry: time.Second,
		Failure: "can't tell the target of a migration what the physical network answers here; will retry",
	}
}

// dueSurvey returns the request in a guest's entry, and whether the reply there has to be replaced or removed.
func dueSurvey(annotation string, a state.Attachment) (id sitesurvey.ID, isDue bool) {
	if !a.IsVM() || !a.IsLive() {
		return 0, false
	}
	id = sitesurvey.RelayField.Read(annotation)[a.NADKey]
	reply := sitesurvey.ReplyField.Read(annotation)[a.NADKey]
	if reply == nil {
		return id, id != 0
	}
	return id, id != reply.ID
}

func (m *Monitor) replyToTarget(ctx context.Context, a state.Attachment) error {
	pod, err := m.cfg.Pods.PodOf(ctx, a)
	if err != nil || pod == nil {
		return err
	}
	annotation := m.cfg.Pods.Annotation().Value(pod)
	id, isDue := dueSurvey(annotation, a)
	if !isDue {
		return nil
	}
	var reply *sitesurvey.Reply
	if id != 0 {
		e, _, _ := podnet.EntryIn(annotation, a.NADKey) // An entry that can't be read names no hosts.
		reply = &sitesurvey.Reply{ID: id, Results: m.surveyAsSource(ctx, a, e)}
	}
	err = m.writeTwice(ctx, a, func(old string) (string, error) { return sitesurvey.ReplyField.Write(old, a.NADKey, reply) })
	if apierrors.IsNotFound(err) || errors.Is(err, state.ErrSuperseded) {
		return nil
	}
	return err
}

// surveyAsSource asks the hosts that a guest may need.
func (m *Monitor) surveyAsSource(ctx context.Context, a state.Attachment, e podnet.Entry) sitesurvey.Results {
	if m.cfg.OnlyOnRequest {
		return nil
	}
	ctx, cancel := context.WithTimeout(a.WithFrameBudget(ctx), sourceSurveyTimeout)
	defer cancel()
	own, hosts := hostsOf(e)
	peer, witnesses := m.knownHosts(a)
	hosts = onLink(own, slices.Concat(hosts, []netip.Addr{peer.Addr}, witnesses))
	mtu := workloadOf(m.cfg.Ports.Of(a)).mtu
	questions := questionsAbout(a.Segment(), hosts, min(ethernetMTU, mtu), mtu)
	if pings, _ := m.lastPings(a.Segment(), own); pings.Passes >= mtu {
		questions = append(questions, sitesurvey.Question{Kind: sitesurvey.Echo, Host: pings.Peer, Size: mtu})
	}
	results := m.survey(ctx, a.Segment(), func(s *surveyor) {
		for _, q := range questions {
			var likelyMAC net.HardwareAddr
			if q.Host == peer.Addr {
				likelyMAC = peer.MAC
			}
			patience := thorough
			if s.results.ReachesSite() { // The new port works, and hosts that have gone must not use up the time.
				patience = quick
			}
			s.ask(ctx, patience, q, likelyMAC)
		}
	})
	return m.withoutOwnWorkloads(a.Segment(), results)
}

// withoutOwnWorkloads drops the results about hosts on this node. They answer even if the node is cut off, and would then keep
// every VM from leaving it.
func (m *Monitor) withoutOwnWorkloads(on state.Segment, results sitesurvey.Results) sitesurvey.Results {
	for _, a := range m.cfg.Ports.Records.All() {
		if a.Segment() != on {
			continue
		}
		addrs := m.cfg.Ports.Of(a).Addrs.Addrs()
		results = slices.DeleteFunc(results, func(r sitesurvey.Result) bool {
			return r.MAC == a.MAC || slices.Contains(addrs, r.Host) || a.IsGranted(r.Host)
		})
	}
	return results
}

// knownHosts returns the next hop that has last answered in an attachment's subnet, and other hosts that have talked to its workloads.
func (m *Monitor) knownHosts(a state.Attachment) (hop probe.Neighbor, witnesses []netip.Addr) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.subnetOfMember(a.Segment(), a.Key())
	if s == nil {
		return hop, nil
	}
	if s.accepted != nil {
		hop = s.accepted.hop
	}
	return hop, s.backgroundOf(workload{}).witnesses
}

// writeTwice changes an entry, and tries once more if that fails. A later attempt would come too late for the ADD that waits.
func (m *Monitor) writeTwice(ctx context.Context, a state.Attachment, change func(old string) (string, error)) error {
	if m.cfg.Pods.Annotate(ctx, a, change) == nil {
		return nil
	}
	return m.cfg.Pods.Annotate(ctx, a, change)
}
