// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entry"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// withEntry returns the value of an annotation after an edit of a port's entry, if there is one.
func withEntry(annotation podnet.AnnotationKey, value string, k rowgroup.Key, edit derived.EntryEdit) (string, error) {
	return entry.Edit(annotation, value, k.NADKey(), edit)
}

func TestEditErrorNamesAnnotationInUse(t *testing.T) {
	for _, value := range []string{`{`, `{"ns/net":{}}`} {
		_, err := withEntry(podnet.OwnAnnotation, value, rowgroup.Port("ns/net", "ns", "p1"), func(*podnet.Entry) {})
		if err == nil || !strings.Contains(err.Error(), podnet.OwnAnnotation) {
			t.Errorf("withEntry(%q) = %v, want an error that names %s", value, err, podnet.OwnAnnotation)
		}
	}
}

// slowAPI is the writer of a loop that doesn't run, with an API that answers no write before finish is called.
type slowAPI struct {
	t       *testing.T
	loop    *loop
	answers chan struct{}

	mu sync.Mutex
	// writes has the UID and the value of each write that has begun.
	writes []string
}

func withSlowAPI(t *testing.T, test func(*slowAPI)) {
	synctest.Test(t, func(t *testing.T) {
		s := &slowAPI{t: t, answers: make(chan struct{})}
		s.loop = newLoop(Config{Source: &memory{}, Log: slog.New(slog.DiscardHandler), AnnotatePod: s.annotate}, newPending())
		go s.loop.learning.tasks.run(t.Context())
		test(s)
	})
}

func (s *slowAPI) annotate(_ context.Context, _, _ string, uid types.UID, _ string, change func(string) (string, error)) error {
	value, err := change("")
	s.mu.Lock()
	s.writes = append(s.writes, string(uid)+":"+value)
	s.mu.Unlock()
	<-s.answers
	return err
}

// set gives the port of a pod an edit that appends a text. The pod's name is the UID without its apostrophes.
func (s *slowAPI) set(uid string, kind editKind, at priority, text string) {
	s.put(uid, kind, &edit{priority: at, value: text, apply: func(old string) (string, error) { return old + text, nil }})
}

func (s *slowAPI) put(uid string, kind editKind, e *edit) {
	s.putOn("ns/net", uid, kind, e)
}

func (s *slowAPI) putOn(nad, uid string, kind editKind, e *edit) {
	k := rowgroup.Port(nad, "ns", strings.Trim(uid, "'"))
	s.loop.scheduleWrite(s.loop.edits.put(k, types.UID(uid), kind, e))
	synctest.Wait()
}

func (s *slowAPI) wantWrites(want ...string) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Equal(s.writes, want) {
		s.t.Errorf("writes %q, want %q", s.writes, want)
	}
}

// finish lets all writes end, and checks that nothing of them is kept.
func (s *slowAPI) finish() {
	s.t.Helper()
	close(s.answers)
	synctest.Wait()
	for _, call := range s.loop.pending.take().calls {
		call(nil)
	}
	if left := s.loop.edits.pods; len(left) > 0 {
		s.t.Errorf("the queue still has %v", left)
	}
}

func TestWaitingEditsOfPortAreOneWrite(t *testing.T) {
	withSlowAPI(t, func(s *slowAPI) {
		s.set("p1", adoptionEdit, immediate, "first")
		s.set("p1", reportEdit, background, " report")
		s.set("p1", afterRowsEdit, immediate, "outdated")
		s.set("p1", afterRowsEdit, immediate, "grant")
		s.set("p1", recordEdit, immediate, " record")
		s.loop.setEdit(rowgroup.Port("ns/net", "ns", "p1"), recordEdit, nil)
		s.finish()
		s.wantWrites("p1:first", "p1:grant report")
	})
}

// The ports of a trunk are granted at the same time. Separate writes would conflict with each other, and occupy all workers.
func TestWaitingEditsOfPodAreOneWrite(t *testing.T) {
	withSlowAPI(t, func(s *slowAPI) {
		const ports = 64
		invalid := errors.New("invalid entry")
		got := make([]error, ports)
		for i := range ports {
			apply := func(old string) (string, error) {
				if i == 2 {
					return "garbage", invalid
				}
				return old + "x", nil
			}
			s.putOn(fmt.Sprint("ns/vlan", i), "trunk", afterRowsEdit, &edit{priority: immediate, apply: apply, done: func(err error) { got[i] = err }})
		}
		s.set("p1", afterRowsEdit, immediate, "grant")
		s.wantWrites("trunk:x", "p1:grant")
		s.finish()
		s.wantWrites("trunk:x", "p1:grant", "trunk:"+strings.Repeat("x", ports-2))
		want := make([]error, ports)
		want[2] = invalid
		if !slices.Equal(got, want) {
			t.Errorf("the edits' results are %v, want an error only for the third", got)
		}
	})
}

// An edit that is being written isn't written again. But the entry may have lost it, so the port is derived once more.
func TestEqualEditIsDropped(t *testing.T) {
	withSlowAPI(t, func(s *slowAPI) {
		s.set("p1", adoptionEdit, immediate, "")
		s.set("p1", adoptionEdit, immediate, "outdated")
		s.set("p1", adoptionEdit, immediate, "")
		s.finish()
		s.wantWrites("p1:")
		if at, _ := s.loop.state.NextDue(); time.Until(at) != minRetry {
			t.Errorf("the port is due at %v, want in %v", at, minRetry)
		}
	})
}

func TestEditsStayWithTheirPod(t *testing.T) {
	withSlowAPI(t, func(s *slowAPI) {
		s.set("p1", previousAddressEdit, immediate, "address")
		s.set("p1", afterRowsEdit, immediate, "grant")
		s.set("p1'", previousAddressEdit, immediate, "address")
		s.finish()
		s.wantWrites("p1:address", "p1':address")
	})
}

func TestReportsDelayNoOtherWrites(t *testing.T) {
	withSlowAPI(t, func(s *slowAPI) {
		for _, pod := range []string{"p1", "p2", "p3", "p4"} {
			s.set(pod, reportEdit, background, "outage")
		}
		s.set("p3", reportEdit, rejection, "in use")
		s.set("p5", reportEdit, rejection, "in use")
		s.set("p4", afterRowsEdit, immediate, "yielded ")
		s.wantWrites("p1:outage", "p3:in use", "p4:yielded outage")
		s.finish()
		if len(s.writes) != 5 {
			t.Errorf("writes %q, want one for each pod", s.writes)
		}
	})
}

func TestFailedEditStopsNoOther(t *testing.T) {
	withSlowAPI(t, func(s *slowAPI) {
		invalid := errors.New("invalid entry")
		var got error
		s.set("p1", adoptionEdit, immediate, "first")
		s.put("p1", afterRowsEdit, &edit{
			priority: immediate,
			apply:    func(string) (string, error) { return "garbage", invalid },
			done:     func(err error) { got = err },
		})
		s.set("p1", reportEdit, background, "report")
		s.finish()
		s.wantWrites("p1:first", "p1:report")
		if !errors.Is(got, invalid) {
			t.Errorf("the edit's result is %v, want %v", got, invalid)
		}
	})
}

func TestHealthyPodCostsNoWrite(t *testing.T) {
	var written []string
	teller(&written, func(*bench) error { return nil }).run(t, func(b *bench) {
		b.m.set(t, fixture.Pod("p1", mac1, ""))
		synctest.Wait()
		b.m.set(t, fixture.Pod("p1", mac1, "192.0.2.1/24"))
		time.Sleep(time.Hour)
		b.wantNetworkAnd("with its address", port1)
		if len(written) > 0 {
			t.Errorf("written: %v", written)
		}
	}, fixture.NAD)
}
