// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	ktypes "k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
)

// lastEvent keeps the message of the last Event.
type lastEvent struct {
	cnitest.Pods
	message string
}

func (e *lastEvent) Event(_ context.Context, _, _ string, _ ktypes.UID, _, _, message string) error {
	e.message = message
	return nil
}

func TestEventsArePlainAndShort(t *testing.T) {
	api := &lastEvent{}
	counter := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "events"}, []string{"type", "reason"})
	w := NewWriter(NewReader(api, "", ""), nil, nil, counter, slog.New(slog.DiscardHandler))
	w.Event(t.Context(), state.Attachment{}, "Warning", "Reason", "domain \x1b[2J"+strings.Repeat("x", 100000))
	if len(api.message) > 2000 || !strings.HasPrefix(api.message, `domain \x1b[2J`) {
		t.Errorf("the message has %d bytes: %.100q", len(api.message), api.message)
	}
}
