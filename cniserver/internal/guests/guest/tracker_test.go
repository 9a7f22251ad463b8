// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	ktypes "k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/links"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/portsync"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/stations"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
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

// TestAnswerDuringSyncIsKept has the controller offer a takeover while the Sync that has listed the station is still running. The
// entry which that Sync returns is older, and must not withdraw the offer.
func TestAnswerDuringSyncIsKept(t *testing.T) {
	const station = "02:00:00:00:00:09"
	a := state.Attachment{State: state.Live}
	a.MAC = "02:00:00:00:00:01"
	log := slog.New(slog.DiscardHandler)
	tracker := &Tracker{attachments: cnitest.NewStore(t), log: log}
	tracker.ports = newGuestPorts(tracker, links.Kernel(nil), tracker.attachments, time.Now, nil, log)
	defer tracker.ports.queue.ShutDown()
	p := newGuestPort(time.Now(), a, state.GuestPort{})
	p.stations = stations.New(time.Now(), 1, []state.Station{{MAC: station, Port: watcher.NewState(time.Now())}})
	tracker.ports.ports[a.Key()] = p

	written := podnet.Entry{MAC: a.HardwareAddr(), DHCP: podnet.DHCPStatus{State: podnet.StateOpen}}
	answered := written
	offer := podnet.Takeover{Term: 1, Addr: netip.MustParseAddr("192.0.2.9")}
	answered.Admission = &podnet.Admission{Rejected: []podnet.RejectedStation{{MAC: station, Message: "in use", Takeover: offer}}}
	tracker.sync = func(context.Context, string, portsync.News) (podnet.Entry, error) {
		p.onEntry(time.Now(), answered)
		return written, nil
	}
	if err := tracker.report(t.Context(), a, portTask{snapshot: p.snapshot(), sync: true}); err != nil {
		t.Fatal(err)
	}
	if checks := p.stations.Advance(time.Now()).HolderChecks; len(checks) != 1 {
		t.Errorf("the node asks the holder %d times, want once", len(checks))
	}
}
