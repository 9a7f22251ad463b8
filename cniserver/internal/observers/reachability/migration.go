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
	"net/netip"
	"strings"
	"time"

	"github.com/containernetworking/cni/pkg/types"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitesurvey"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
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
	if m.cfg.OnlyOnRequest || !a.Guest.Target || a.Guest.SourcePod == "" {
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
