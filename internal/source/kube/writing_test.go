// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

func podIn(namespace string) objectName {
	return objectName{"Pod", cache.NewObjectName(namespace, "p")}
}

// writePod makes a write that has some result.
func (r *refusals) writePod(ctx context.Context, namespace string, result error) {
	_ = r.write(ctx, "write a pod", podIn(namespace), func(error) bool { return true }, func(context.Context) error { return result })
}

func TestWhichWritesMakeADaemonUnready(t *testing.T) {
	pods := corev1.Resource("pods")
	policy := apierrors.NewForbidden(pods, "p", errors.New("denied"))
	policy.ErrStatus.Details.Causes = []metav1.StatusCause{{Message: "denied"}}
	webhook := &apierrors.StatusError{ErrStatus: metav1.Status{Code: http.StatusForbidden}}
	deadWebhook := apierrors.NewInternalError(errors.New("failed calling webhook"))
	tooLong := apierrors.NewInvalid(schema.GroupKind{Kind: "Pod"}, "p", field.ErrorList{field.TooLong(field.NewPath("metadata"), "", 1)})
	for name, c := range map[string]struct {
		err        error
		namespaces string
		isFailing  bool
	}{
		"dead webhook, all":    {deadWebhook, "a b", true},
		"dead webhook, one":    {deadWebhook, "a a", false},
		"throttled":            {apierrors.NewTooManyRequests("", 1), "a", true},
		"no connection":        {syscall.ECONNREFUSED, "a", true},
		"401":                  {apierrors.NewUnauthorized(""), "a", true},
		"no right":             {apierrors.NewForbidden(pods, "p", errors.New("no role")), "a b", true},
		"webhook with details": {apierrors.NewForbidden(pods, "p", errors.New("denied")), "a a", false},
		"timeout, all":         {context.DeadlineExceeded, "a b", true},
		"timeout, one":         {context.DeadlineExceeded, "a a", false},
		"policy, all tenants":  {policy, "a b", true},
		"webhook, all tenants": {webhook, "a b", true},
		"policy, one tenant":   {policy, "a a", false},
		"webhook, one tenant":  {webhook, "a a", false},
		"too long":             {tooLong, "a b", false},
		"failed test":          {apierrors.NewGenericServerResponse(http.StatusUnprocessableEntity, "", pods, "", "", 0, false), "a b", false},
		"conflict":             {apierrors.NewConflict(pods, "p", errors.New("changed")), "a b", false},
		"deleted":              {apierrors.NewNotFound(pods, "p"), "a b", false},
		"canceled":             {context.Canceled, "a b", false},
	} {
		synctest.Test(t, func(t *testing.T) {
			var list dependency.List
			var r refusals
			for range 8 {
				for namespace := range strings.FieldsSeq(c.namespaces) {
					r.writePod(dependency.NewContext(t.Context(), &list), namespace, c.err)
				}
				time.Sleep(10 * time.Second)
			}
			if err := list.States().Err(); (err != nil) != c.isFailing {
				t.Errorf("%s: got %v, want an error: %t", name, err, c.isFailing)
			}
			time.Sleep(dependency.LongestRetry)
			wantFailing(t, &list, "", time.Second) // Nothing is left to write.
		})
	}
}

func TestDenialIsKeptForItsPod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Client
		for name, end := range map[string]func(){
			"written":         func() { c.refusals.writePod(t.Context(), "a", nil) },
			"no longer tried": func() { time.Sleep(2 * dependency.LongestRetry) },
		} {
			c.refusals.writePod(t.Context(), "a", apierrors.NewBadRequest("denied"))
			_, own := c.DeniedWrite("a", "p")
			_, other := c.DeniedWrite("a", "q")
			end()
			if _, later := c.DeniedWrite("a", "p"); own == nil || other != nil || later != nil {
				t.Errorf("%s: got %v, for another pod %v, and later %v", name, own, other, later)
			}
		}
	})
}

func TestHangingWriteCountsButASingleFailureDoesNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var list dependency.List
		ctx := dependency.NewContext(t.Context(), &list)
		answer := func(err error) {
			_ = write(ctx, "write a Lease", isOutage, func(context.Context) error { return err })
		}
		answer(nil)
		answer(errors.New("refused"))
		wantFailing(t, &list, "", 5*time.Minute)
		_ = write(ctx, "write a Lease", isOutage, func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		})
		wantFailing(t, &list, "write a Lease", time.Minute)
		answer(nil)
		if s := list.States()[0]; !s.Since.IsZero() || s.LastError == "" || !s.LastSuccess.Equal(time.Now()) {
			t.Errorf("after the answer: %+v", s)
		}
	})
}

func TestUndoDoesNotEndAProblem(t *testing.T) {
	for annotation, want := range map[string]string{`{"ns/net":{}}`: "is over", `{"ns/other":{}}`: "was removed", "": "was removed"} {
		c, err := NewAPI(&rest.Config{}, "test") // It sends no request.
		if err != nil {
			t.Fatal(err)
		}
		s := ForClients(c.typed, c.dynamic, slog.New(slog.DiscardHandler)).NewSource("")
		t.Cleanup(s.events.Shutdown)
		t.Cleanup(s.lasting.ShutDown)
		events := record.NewFakeRecorder(2)
		s.recorder = events
		pods := s.followed["Pod"]
		pods.changed = func(_, _ string) {}
		_ = pods.Add(&corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: "p", Annotations: map[string]string{s.annotation.String(): annotation}}})
		facts := map[string]map[string]string{podevent.PortNotBound: podevent.Annotations([]podevent.Fact{{Attachment: "ns/net"}})}
		_ = s.AnnotatedReport(t.Context(), "Pod", "ns", "p", map[string]string{podevent.PortNotBound: "unbound"}, facts)
		_ = s.Report(t.Context(), "Pod", "ns", "p", nil)
		<-events.Events
		if got := <-events.Events; !strings.Contains(got, want) {
			t.Errorf("annotation %q: got %q, want %q", annotation, got, want)
		}
	}
}
