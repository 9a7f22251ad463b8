// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnicall"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/checktest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/wire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestSettled checks that a CHECK waits for a change to finish. When time runs out, it
// returns the last error, even if the last look was cut off before it saw anything.
func TestSettled(t *testing.T) {
	wrong := errors.New("wrong")
	for name, test := range map[string]struct {
		right time.Duration
		want  error
	}{
		"at once": {0, nil}, "soon": {time.Second, nil}, "late": {time.Hour, wrong},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), statusTimeout)
			defer cancel()
			began := time.Now()
			if got := pollUntilOK(ctx, func() error {
				select {
				case <-ctx.Done(): // like the API, if it doesn't answer by then
					return nil
				case <-time.After(statusTimeout / 7):
				}
				if time.Since(began) < test.right {
					return wrong
				}
				return nil
			}); got != test.want {
				t.Errorf("%s: got %v, want %v", name, got, test.want)
			}
		})
	}
}

// TestCheckAnnotation checks that a CHECK notices a wrong annotation. The node daemon corrects one
// within seconds, so that this can't be seen from outside.
func TestCheckAnnotation(t *testing.T) {
	a, pod, r := checktest.GuestAttached(t)
	c := &attachmentChecker{pods: r.Pods, syncer: r}
	right := annotationWithOnlyEntry(a, r.ExpectedEntry(a))
	differs := "annotation k8s.ovn.org/pod-networks: expected " + right + ", found "
	for _, test := range []struct{ annotation, want string }{
		{right, ""}, {"", differs + cnierr.None}, {checktest.OlderAnnotation, differs + checktest.OlderAnnotation},
	} {
		pod.Annotations[podnet.Annotation] = test.annotation
		got := ""
		if err := c.compareAnnotation(t.Context(), a); err != nil {
			got = err.Error()
		}
		if got != test.want {
			t.Errorf("annotation %q: got %q, want %q", test.annotation, got, test.want)
		}
	}
}

// TestCheckLease checks that a CHECK notices the loss of a lease, before anything that follows from it.
func TestCheckLease(t *testing.T) {
	c := &attachmentChecker{leases: &leases.Manager{}}
	err := c.findMismatch(t.Context(), state.Attachment{IfName: "net1", Addressing: state.Addressing{External: &state.ExternalLease{}}})
	const want = "lease of interface net1: expected one, found none"
	if err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

// TestStatusUnprivileged checks that STATUS fails on a node that refuses every ADD.
func TestStatusUnprivileged(t *testing.T) {
	s := &Attacher{pluginType: "plugin", missing: []string{"CAP_NET_RAW"}}
	config := `{"cniVersion":"1.1.0","name":"lan","type":"plugin","netAttachDefName":"ns/lan","topology":"localnet","ipam":{"type":"dhcp"}}`
	err := s.Status(t.Context(), cnicall.Call{Config: []byte(config)})
	var f *cnierr.Error
	if !errors.As(err, &f) || f.Code != wire.ErrNotAvailable || !strings.Contains(err.Error(), "CAP_NET_RAW") {
		t.Errorf("got error %v", err)
	}
}
