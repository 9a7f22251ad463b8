// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/auditrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/auditview"
)

// auditedNode is a node with 100 guests, each of which is named after its address, and its controller.
type auditedNode struct {
	began time.Time
	// The daemons fail with err until down has passed, and then know no port until ignorant has.
	err            error
	down, ignorant time.Duration
	// The node checks nothing of a question with more than atOnce addresses, and never that of stuck. The pod gone is being deleted.
	atOnce      int
	stuck, gone string
}

func (auditedNode) recordsWithout(name string) (records []assess.Record) {
	for i := range byte(100) {
		addr := netip.AddrFrom4([4]byte{192, 0, 2, 10 + i})
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: addr.String(), Annotations: map[string]string{}}, Spec: corev1.PodSpec{NodeName: "n1"}}
		samples := []audit.Sample{{Frame: audit.Frame{Source: addr}, Activity: audit.Activity{First: time.Now(), Claimed: true}}}
		report := &audit.Report{WouldDrop: []string{"foreign_address"}, Findings: map[string]audit.Violation{"foreign_address": {Samples: samples}}}
		records = append(records, assess.Record{Pod: pod, NADKey: "shop/lan", Audit: audit.State{Grant: &audit.Grant{}, Report: report}})
	}
	return slices.DeleteFunc(records, func(r assess.Record) bool { return r.Pod.Name == name })
}

func (n auditedNode) answer(_ context.Context, name string, q evidence.Question) (*evidence.Node, error) {
	if time.Since(n.began) < n.down {
		return nil, n.err
	}
	answer := &evidence.Node{Name: name, Audit: []evidence.AuditedPort{}}
	for _, pod := range q.Audit.Pods {
		if time.Since(n.began) < n.ignorant || pod == n.gone {
			continue
		}
		time.Sleep(time.Second)
		port := evidence.AuditedPort{Pod: pod, DropPort: evidence.DropPort{Namespace: "shop", NADKey: "shop/lan", IsVM: true, IsWatched: true}}
		if pod != n.stuck && (n.atOnce == 0 || len(q.Audit.Pods) <= n.atOnce) {
			port.Holders = map[netip.Addr]string{netip.MustParseAddr(pod): ""}
		}
		answer.Audit = append(answer.Audit, port)
	}
	return answer, nil
}

// reviewAfterFailure returns a controller that is busy at first.
func reviewAfterFailure() func(context.Context, evidence.Question) (*evidence.Controller, error) {
	asked := 0
	return func(_ context.Context, q evidence.Question) (*evidence.Controller, error) {
		asked++
		free := []evidence.GrantReview{{Refusal: new(""), LacksGrant: true, Subnets: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}}}
		return &evidence.Controller{Busy: asked == 1, Audit: slices.Repeat(free, len(q.Audit.Requests))}, nil
	}
}

func TestAuditFinishesOrFails(t *testing.T) {
	refused := errors.New("connection refused")
	for name, test := range map[string]struct {
		node    auditedNode
		granted int
		fails   bool
		within  time.Duration
	}{
		"healthy":               {auditedNode{}, 100, false, 105 * time.Second},
		"restarting":            {auditedNode{err: refused, down: 10 * time.Second, ignorant: 25 * time.Second}, 100, false, 3 * time.Minute},
		"older, with a low cap": {auditedNode{atOnce: 1}, 100, false, 4 * time.Minute},
		"a VM stops":            {auditedNode{gone: "192.0.2.20"}, 99, false, 105 * time.Second},
		"one address is stuck":  {auditedNode{stuck: "192.0.2.20"}, 99, true, 3 * time.Minute},
		"down":                  {auditedNode{err: refused, down: time.Hour}, 0, true, time.Minute},
		"forbidden":             {auditedNode{err: apierrors.NewForbidden(corev1.Resource("pods"), "", refused), down: time.Hour}, 0, true, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := test.node
			n.began = time.Now()
			facts := auditrules.AuditFacts{Records: n.recordsWithout("")}
			var shown strings.Builder
			in := auditInquiry{facts: &facts, progress: startProgress(&shown), askNode: n.answer, askController: reviewAfterFailure()}
			in.readPods = func(context.Context) error {
				facts.Records = n.recordsWithout(n.gone)
				return nil
			}
			failures := in.run(t.Context())
			in.progress.stop()
			text := auditview.Text{AuditReport: auditrules.Audit(facts)}
			granted := 0
			for _, grant := range text.Grants {
				granted += len(grant.For)
			}
			if took := time.Since(n.began); granted != test.granted || (text.Err() != nil) != test.fails || (len(failures) > 0) != (granted == 0) || took > test.within {
				t.Errorf("%s: %d addresses are granted after %v, with %q and the error %v", name, granted, took, failures, text.Err())
			}
			if granted > 0 && (strings.Count(shown.String(), "of 100 addresses") < 10 || len(text.Warnings()) != 1) {
				t.Errorf("%s: the progress is %q, and the warnings are %q", name, &shown, text.Warnings())
			}
		})
	}
}
