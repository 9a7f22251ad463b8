// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	ktypes "k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/portsync"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/stations"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// hangingPods records the writes that reach it. Those of an annotation never get an answer.
type hangingPods struct {
	cnitest.Pods
	writes []string
}

func (p *hangingPods) AnnotatePod(ctx context.Context, _, _ string, _ ktypes.UID, _ string, _ func(string) (string, error)) error {
	p.writes = append(p.writes, "annotation")
	<-ctx.Done()
	return ctx.Err()
}

func (p *hangingPods) Event(ctx context.Context, _, _ string, _ ktypes.UID, _, reason, _ string) error {
	if ctx.Err() == nil {
		p.writes = append(p.writes, reason)
	}
	return ctx.Err()
}

// TestEventsFollowAnnotation checks that a guest's new address doesn't wait for the Events about it, and that these are
// created even if the write of the annotation times out.
func TestEventsFollowAnnotation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := state.Attachment{State: state.Live}
		a.Watched = &state.GuestPort{}
		records := cnitest.NewStore(t)
		if err := records.Put(a.Key(), a); err != nil {
			t.Fatal(err)
		}
		api := &hangingPods{}
		log := slog.New(slog.DiscardHandler)
		counter := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "events"}, []string{"type", "reason"})
		pods := podapi.NewWriter(podapi.NewReader(api, podnet.Annotation, ""), records, time.Time.UTC, counter, log)
		tracker := &Tracker{attachments: records, pods: pods, log: log}
		tracker.sync = func(ctx context.Context, _ string, _ portsync.News) (podnet.Entry, error) {
			return podnet.Entry{}, pods.Annotate(ctx, a, nil)
		}

		ctx, cancel := context.WithTimeout(t.Context(), jobTimeout)
		defer cancel()
		left, err := tracker.runTask(ctx, a, portTask{publish: true, events: []stations.Event{{Event: watcher.Event{Reason: watcher.ReasonAddressChanged}}}})
		if want := []string{"annotation", watcher.ReasonAddressChanged}; !slices.Equal(api.writes, want) {
			t.Errorf("writes %q, want %q", api.writes, want)
		}
		if !errors.Is(err, context.DeadlineExceeded) || !left.publish || len(left.events) > 0 {
			t.Errorf("the task has left %+v with the error %v, want a timeout and a retry of the annotation alone", left, err)
		}
	})
}
