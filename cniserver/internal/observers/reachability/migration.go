// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/containernetworking/cni/pkg/types"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitesurvey"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Only a difference between the two nodes refuses a migration. The target asks the gateway, and usually that is all. If a
// question goes unanswered, the source asks all hosts that it knows, and the target repeats what the source has passed. So both
// results are seconds old, and a host that is down, small or deaf to probes fails for both.

const (
	// replyPollInterval is how often the target reads the source pod while it waits for the reply.
	replyPollInterval = 500 * time.Millisecond
	// silentSourceTTL is how long the target doesn't wait again for a source that hasn't replied. The runtime gives all NICs of a
	// pod two minutes together.
	silentSourceTTL = 2 * time.Minute
)

// decisive is for a probe whose loss refuses a migration.
var decisive = probe.Patience{Tries: 8, Wait: 600 * time.Millisecond}

var errSourceSilent = errors.New("the source node has not replied in time; its daemon or its controller may be busy, down, or older than this daemon")

// CheckMigration fails the ADD of a migration's target if the site answers a question on the source node, but not here. It sends
// nothing from the guest's MAC address. The attachment must have its entry and its logical port.
func (m *Monitor) CheckMigration(ctx context.Context, a *state.Add) error {
	if !a.Guest.Target || a.Guest.SourcePod == "" {
		return nil
	}
	limited, cancel := withPartOfDeadline(ctx)
	defer cancel()
	here := m.surveyAsTarget(limited, a)
	a.NextHopAnswered = here.ReachesSite() && !a.Segment().IsRouted()
	if !here.HasFailure() {
		return ctx.Err()
	}
	log := m.cfg.Log.With("pod", a.Namespace+"/"+a.Pod, "network", a.Network)
	isSkipped, unusable := m.cfg.Pods.SkipsMigrationCheck(limited, a.Attachment)
	if isSkipped {
		log.Warn("a test of the physical network has failed on this node, but the VM's annotation lets it migrate here", "annotation", sitesurvey.SkipAnnotation)
		return nil
	}
	source, there, err := m.askSource(limited, a)
	if err != nil {
		log.Warn("can't compare this node with the source of a migration; continuing", "err", err)
		return m.requestSurvey(ctx, a, 0)
	}
	lost, isWorse := m.repeat(limited, a.Segment(), sitesurvey.ToRepeat(there, here))
	if !isWorse {
		if !a.Segment().IsRouted() {
			a.Guest.SourceReachesSite = false // The comparison is newer than the source's entry.
		}
		return m.requestSurvey(ctx, a, 0)
	}
	override := fmt.Sprintf("to migrate all the same, run: kubectl -n %s annotate --overwrite pod %s %s=true", a.Namespace, a.Pod, sitesurvey.SkipAnnotation)
	if unusable != nil {
		override = fmt.Sprint(unusable, "; ", override)
	}
	// Remedy: Migrate the VM to another node, or [repair the target node's network](../guides/live-migration.md#if-the-target-node-is-refused).
	return cnierr.WithCode(types.ErrTryAgainLater, fmt.Errorf("the VM would have a worse network connection on this node than on node %s, on %s: %s; %s",
		source, a.Segment(), m.explain(ctx, a, lost, here.ReachesSite()), override))
}

// withPartOfDeadline leaves a third of the remaining time to the rest of the ADD.
func withPartOfDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	left, ok := framebudget.TimeLeft(ctx)
	if !ok {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, left*2/3)
}

// surveyAsTarget asks one host. If the entry names none, the guest's own reply shows that both nodes are on one VLAN.
func (m *Monitor) surveyAsTarget(ctx context.Context, a *state.Add) sitesurvey.Results {
	own, hosts := hostsOf(a.Guest.Entry)
	if len(hosts) == 0 && own.IsValid() {
		hosts = []netip.Addr{own.Addr()}
	}
	results := m.survey(ctx, a.Segment(), func(s *surveyor) {
		if s.sender != nil {
			s.sender.CountAsAdd()
		}
		for _, q := range questionsAbout(a.Segment(), hosts[:min(len(hosts), 1)], a.MTU) {
			s.ask(ctx, thorough, q, nil)
		}
	})
	if pings, _ := m.lastPings(a.Segment(), own); pings.Passes < min(pings.MTU, a.MTU) { // Only a ping tests the way back.
		results = append(results, sitesurvey.Result{Question: sitesurvey.Question{Kind: sitesurvey.Echo, Host: pings.Peer, Size: a.MTU}})
	}
	return results
}

// askSource has the source node survey the site now, and returns its name and its results.
func (m *Monitor) askSource(ctx context.Context, a *state.Add) (node string, results sitesurvey.Results, err error) {
	if _, isSilent := m.silentSources.Load(a.UID); isSilent {
		return "", nil, errSourceSilent
	}
	id := 1 + rand.N[sitesurvey.ID](math.MaxInt32)
	if err := m.requestSurvey(ctx, a, id); err != nil {
		return "", nil, err
	}
	namespace, _, _ := strings.Cut(a.Guest.SourceVM, "/")
	var source *corev1.Pod
	for backoff.Sleep(ctx, replyPollInterval) == nil {
		source, err = m.cfg.Pods.GetPod(ctx, namespace, a.Guest.SourcePod)
		if err != nil {
			continue
		}
		if reply := sitesurvey.ReplyField.Read(m.cfg.Pods.Annotation().Value(source))[a.Guest.SourceNADKey]; reply != nil && reply.ID == id {
			return source.Spec.NodeName, reply.Results, nil
		}
	}
	target := a.UID
	m.silentSources.Store(target, true)
	time.AfterFunc(silentSourceTTL, func() { m.silentSources.Delete(target) })
	return "", nil, cmp.Or(err, errSourceSilent)
}

// requestSurvey writes the target's request, or removes it if id is 0. A failed ADD removes its whole entry.
func (m *Monitor) requestSurvey(ctx context.Context, a *state.Add, id sitesurvey.ID) error {
	return m.writeTwice(ctx, a.Attachment, func(old string) (string, error) { return sitesurvey.RequestField.Write(old, a.NADKey, id) })
}

// repeat asks what the source has passed, and returns the first question that fails here.
func (m *Monitor) repeat(ctx context.Context, on state.Segment, passed sitesurvey.Results) (lost sitesurvey.Question, isWorse bool) {
	if len(passed) == 0 {
		return lost, false
	}
	results := m.survey(ctx, on, func(s *surveyor) {
		for _, r := range passed {
			if s.ask(ctx, decisive, r.Question, r.HardwareAddr()) == outcome.Failed {
				return
			}
		}
	})
	if !results.HasFailure() {
		return lost, false
	}
	return results[len(results)-1].Question, true
}

// explain describes a difference with its possible causes. It examines the segment if nobody has answered there.
func (m *Monitor) explain(ctx context.Context, a *state.Add, lost sitesurvey.Question, reachesSite bool) string {
	ctx, cancel := withPartOfDeadline(ctx)
	defer cancel()
	var o siterules.Observation
	m.readUplink(ctx, a.Segment(), &o)
	j := siterules.JudgeLoss(lost, o)
	if lost.Kind != sitesurvey.Neighbor || lost.Size > 0 || reachesSite {
		return j.Message()
	}
	if o, _, err := m.Examine(ctx, Request{On: a.Segment(), Peer: lost.Host}); err == nil {
		own, _ := hostsOf(a.Guest.Entry)
		j.Causes = siterules.CausesAtSilentTarget(o, own)
	}
	return j.Message()
}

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
		DueOnUpdate: func(pod *corev1.Pod) func(state.Attachment) bool {
			dueSurvey := dueSurveys(m.cfg.Pods.Annotation().Value(pod))
			return func(a state.Attachment) bool {
				_, isDue := dueSurvey(a)
				return isDue
			}
		},
		Unlocked: true, AtOnce: surveysAtOnce, Timeout: sourceSurveyTimeout + state.WorkTimeout, FirstRetry: time.Second,
		Failure: "can't tell the target of a migration what the physical network answers here; will retry",
	}
}

// dueSurveys returns a function for the request in a guest's entry, and whether the reply there has to be replaced or removed.
func dueSurveys(annotation string) func(state.Attachment) (id sitesurvey.ID, isDue bool) {
	requests, replies := sitesurvey.RelayField.Read(annotation), sitesurvey.ReplyField.Read(annotation)
	return func(a state.Attachment) (sitesurvey.ID, bool) {
		if !a.IsVM() || !a.IsLive() {
			return 0, false
		}
		id, reply := requests[a.NADKey], replies[a.NADKey]
		if reply == nil {
			return id, id != 0
		}
		return id, id != reply.ID
	}
}

func (m *Monitor) replyToTarget(ctx context.Context, a state.Attachment) error {
	pod, err := m.cfg.Pods.PodOf(ctx, a)
	if err != nil || pod == nil {
		return err
	}
	annotation := m.cfg.Pods.Annotation().Value(pod)
	id, isDue := dueSurveys(annotation)(a)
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
	peer, outsideHosts := m.knownHosts(a)
	hosts = onLink(own, slices.Concat(hosts, []netip.Addr{peer.Addr}, outsideHosts))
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
func (m *Monitor) knownHosts(a state.Attachment) (hop probe.Neighbor, outsideHosts []netip.Addr) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.subnetOfMember(a.Segment(), a.Key())
	if s == nil {
		return hop, nil
	}
	if s.accepted != nil {
		hop = s.accepted.hop
	}
	return hop, s.backgroundOf(workload{}).outsideHosts
}

// writeTwice changes an entry, and tries once more if that fails. A later attempt would come too late for the ADD that waits.
func (m *Monitor) writeTwice(ctx context.Context, a state.Attachment, change func(old string) (string, error)) error {
	if m.cfg.Pods.Annotate(ctx, a, change) == nil {
		return nil
	}
	return m.cfg.Pods.Annotate(ctx, a, change)
}
