// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Rejection is the controller's answer that an attachment may not use an IP address, a MAC address or a DHCP client
// identifier.
type Rejection struct {
	podevent.Fact
	// Text is the problem as "reason: message". It is only for people.
	Text string
	// Reserved says that no pod can have the address, for example because it is a node's.
	Reserved bool
	// MayBeOver says that the answer is an Event, which remains after the conflict has ended.
	MayBeOver bool
	// MayShareLease says that a guest has leased the address with the holder's client identifier.
	MayShareLease bool
}

// ProblemsIn returns the controller's problems in a pod's entry, as far as they can concern an ADD. pod may be nil.
func (r *Reader) ProblemsIn(pod *corev1.Pod, nadKey string) []entryproblem.Problem {
	if pod == nil {
		return nil
	}
	return WithoutAdvice(entryproblem.Controller.Read(r.annotation.Value(pod))[nadKey])
}

// WithoutAdvice returns the problems of the controller's report, except those that are never why an ADD fails.
func WithoutAdvice(report entryproblem.Report) []entryproblem.Problem {
	return slices.DeleteFunc(slices.Clone(report.Problems), func(p entryproblem.Problem) bool { return entryproblem.IsAdvisory(p.Reason) })
}

// RejectionOf reads an ADD's pod, and returns the controller's rejection of the address, the MAC address or the client
// identifier in wanted. It returns nil if there is none. A problem about anything else doesn't count, since it may be
// about an earlier sandbox or attempt. started is when the ADD began.
func (r *Reader) RejectionOf(ctx context.Context, a state.Attachment, started time.Time, wanted podevent.Fact) (*Rejection, error) {
	pod, err := r.PodOf(ctx, a)
	if err != nil {
		return nil, err
	}
	problems := r.ProblemsIn(pod, a.NADKey)
	if rejection := rejectionAmong(problems, wanted); rejection != nil {
		return rejection, nil
	}
	return r.rejectionInMessages(ctx, a, started, problems, wanted.Address), nil
}

// RejectionInEntry is RejectionOf for a lease after the ADD. It reads no Events, which outlast their conflicts.
func (r *Reader) RejectionInEntry(ctx context.Context, a state.Attachment, lease dhcp.Lease) (*Rejection, error) {
	pod, err := r.PodOf(ctx, a)
	if err != nil {
		return nil, err
	}
	problems := r.ProblemsIn(pod, a.NADKey)
	addr := lease.Addr.Addr()
	rejection := cmp.Or(rejectionAmong(problems, podevent.Fact{Address: addr}), rejectionWithoutFacts(problems, addr))
	if rejection != nil || !a.GuestAsksServer() {
		return rejection, nil
	}
	shared := rejectionAmong(problems, podevent.Fact{ClientID: hex.EncodeToString(lease.ClientID)})
	if shared == nil || shared.Holder == (podevent.Holder{}) {
		return nil, nil
	}
	// The controller names no address, so that no node declines it unasked.
	return &Rejection{Fact: podevent.Fact{Attachment: shared.Attachment, Address: addr, Holder: shared.Holder}, Text: shared.Text, MayShareLease: true}, nil
}

func rejectionAmong(problems []entryproblem.Problem, wanted podevent.Fact) *Rejection {
	for _, p := range problems {
		if p.Fact.Rejects(wanted) {
			return &Rejection{Fact: p.Fact, Text: textOf(p), Reserved: p.Reserved != ""}
		}
	}
	return nil
}

// Problems returns the controller's problems with an ADD's attachment, for an error to quote. If the entry has none, it
// returns the Events since the ADD began: a controller inside another program may write nothing else, and no entry has a problem of the whole pod.
// reason is that of the entry's first problem. It is "" for Events, because the pod's owner can write those.
func (r *Reader) Problems(ctx context.Context, a *state.Add) (text, reason string, err error) {
	pod, err := r.PodOf(ctx, a.Attachment)
	if err != nil {
		return "", "", err
	}
	problems := r.ProblemsIn(pod, a.NADKey)
	var texts []string
	for _, p := range problems {
		texts = append(texts, textOf(p))
	}
	if len(problems) > 0 {
		return inOneLine(texts), problems[0].Reason, nil
	}
	events, err := r.api.readProblems(ctx, a.Namespace, a.Pod, a.Started)
	// An ignored field is never why an ADD fails.
	harmless := func(p podevent.Problem) bool { return p.Reason == podevent.NetworkSelectionIgnored }
	return inOneLine(podevent.Lines(slices.DeleteFunc(events, harmless))), "", err
}

// inOneLine joins untrusted messages. It adds no quotes, since the messages have their own.
func inOneLine(texts []string) string { return podnet.Printable(strings.Join(texts, "; ")) }

// StaticRejectionError returns the error of an ADD whose request for static addresses or privileges has this answer.
func StaticRejectionError(answer *podnet.Static) error {
	// Error: await grant: …
	// Error: namespace … may not use …
	// Error: … is outside the static ranges of namespace …
	// Remedy: Run `kubectl ovn-dhcp trace` for the pod. If a NetworkGrant for the pod's [static address](../guides/static-addresses.md#if-the-pod-doesnt-start),
	// or for a privilege such as routing, is missing, `trace` prints one for you to review.
	return cnierr.Refused(evidence.InvalidRequest, errors.New(podnet.Printable(answer.Refusal)))
}

func textOf(p entryproblem.Problem) string {
	return podevent.NewProblem(p.Reason, p.Message, nil).String()
}
