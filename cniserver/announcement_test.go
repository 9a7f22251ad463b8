// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

var errWriteRejected = errors.New("a webhook has rejected the write")

func rejectSlowly(context.Context, *state.Add) error {
	time.Sleep(time.Second)
	return errWriteRejected
}

func TestADDGoesOnWhileMACIsAnnounced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &macAnnouncement{publish: rejectSlowly}
		a := &state.Add{ReadPod: &corev1.Pod{}}
		if err := m.begin(t.Context(), a); err != nil {
			t.Errorf("the ADD has waited for the write: %v", err)
		}
		if err := m.await(t.Context(), a); !errors.Is(err, errWriteRejected) {
			t.Errorf("got %v, want the error of the write", err)
		}
		if a.ReadPod != nil {
			t.Error("later steps would use the pod as it was before the write")
		}
	})
}

func TestRequestForGrantIsWrittenFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &macAnnouncement{publish: rejectSlowly}
		a := &state.Add{}
		a.Static = &podnet.Static{}
		if err := m.begin(t.Context(), a); !errors.Is(err, errWriteRejected) {
			t.Errorf("got %v, want the error of the write", err)
		}
	})
}

func TestRollBackWaitsForAnnouncement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls []string
		m := &macAnnouncement{
			publish: func(context.Context, *state.Add) error {
				time.Sleep(time.Second)
				calls = append(calls, "publish")
				return nil
			},
			withdraw: func(context.Context, state.Attachment) error {
				calls = append(calls, "withdraw")
				return nil
			},
		}
		a := &state.Add{}
		if err := errors.Join(m.begin(t.Context(), a), m.undo(t.Context(), a.Attachment)); err != nil {
			t.Fatal(err)
		}
		if want := []string{"publish", "withdraw"}; !slices.Equal(calls, want) {
			t.Errorf("got %q, want %q", calls, want)
		}
	})
}
