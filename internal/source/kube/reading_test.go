// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
)

// watchFault is what a watchServer does in place of a working watch. Lists keep working.
type watchFault struct {
	refusal            error
	isEmpty, isPending bool
	// retries is how long client-go tries before it returns an empty watch.
	retries time.Duration
}

type watchServer struct {
	hasBookmarks   bool
	fault          atomic.Pointer[watchFault]
	lists, watches atomic.Int32
}

func (s *watchServer) watch(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
	s.watches.Add(1)
	switch f := s.fault.Load(); {
	case f == nil:
	case f.refusal != nil:
		return nil, f.refusal
	case f.isEmpty:
		_ = backoff.Sleep(ctx, f.retries)
		return watch.NewEmptyWatch(), nil
	case f.isPending:
		<-ctx.Done()
		return nil, ctx.Err()
	}
	w := watch.NewRaceFreeFake()
	bookmark := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{ResourceVersion: "2"}}
	go func() {
		for age := int64(1); backoff.Sleep(ctx, time.Second) == nil; age++ {
			f := s.fault.Load()
			switch {
			case f != nil && f.refusal == nil:
				return // This watch hangs for good.
			case f != nil:
				w.Stop()
			case s.hasBookmarks && age == *options.TimeoutSeconds-2:
				w.Action(watch.Bookmark, bookmark)
			case age == *options.TimeoutSeconds:
				w.Stop()
			case s.hasBookmarks && age%60 == 0:
				w.Action(watch.Bookmark, bookmark)
			}
		}
	}()
	return w, nil
}

// follow runs a reflector, with its longest pauses, until the test ends.
func (s *watchServer) follow(t *testing.T, kind string) *dependency.List {
	list := &dependency.List{}
	from := allPods{&cache.ListWatch{
		WatchFuncWithContext: s.watch,
		ListWithContextFunc: func(context.Context, metav1.ListOptions) (runtime.Object, error) {
			s.lists.Add(1)
			return &corev1.PodList{ListMeta: metav1.ListMeta{ResourceVersion: "1"}}, nil
		},
	}}
	r := cache.NewReflector(newReading(kind, from, list.Track(dependency.APIRead)), &corev1.Pod{}, cache.NewStore(cache.MetaNamespaceKeyFunc), 0)
	ctx := logr.NewContext(t.Context(), logr.Discard())
	go func() {
		for try := 0; ctx.Err() == nil; try++ {
			_ = r.ListAndWatchWithContext(ctx) // Run would pass the error to a handler that knows only the real time.
			_ = backoff.Sleep(ctx, backoff.Delay(1600*time.Millisecond, time.Minute, try))
		}
	}()
	return list
}

// wantFailing checks each second for some time that the list fails with a text, or doesn't fail if that is "".
func wantFailing(t *testing.T, list *dependency.List, text string, during time.Duration) {
	t.Helper()
	for passed := time.Duration(0); passed < during; passed += time.Second {
		err := list.States().Err()
		if (err == nil) != (text == "") || err != nil && !strings.Contains(err.Error(), text) {
			t.Fatalf("after %v: got %v, want %q", passed, err, text)
		}
		time.Sleep(time.Second)
	}
}

func TestBrokenWatchShowsAndClears(t *testing.T) {
	for name, c := range map[string]struct {
		fault watchFault
		text  string
	}{
		"401":              {watchFault{refusal: apierrors.NewUnauthorized("bad token")}, "bad token"},
		"403":              {watchFault{refusal: apierrors.NewForbidden(corev1.Resource("pods"), "", errors.New("no role"))}, "no role"},
		"refused":          {watchFault{refusal: syscall.ECONNREFUSED}, "refused"},
		"silent":           {watchFault{}, "no answer"},
		"no headers":       {watchFault{isPending: true}, "no answer"},
		"closed ten times": {watchFault{isEmpty: true, retries: 10 * time.Second}, "no answer"},
		"cut off":          {watchFault{isEmpty: true}, "no answer"},
	} {
		t.Run(name, func(t *testing.T) {
			for _, hasBookmarks := range []bool{false, true} {
				synctest.Test(t, func(t *testing.T) {
					s := &watchServer{hasBookmarks: hasBookmarks}
					list := s.follow(t, "Pod")
					wantFailing(t, list, "", 125*time.Second)
					s.fault.Store(&c.fault)
					time.Sleep(90 * time.Second)
					wantFailing(t, list, c.text, 10*time.Minute)
					s.fault.Store(nil)
					time.Sleep(100 * time.Second)
					wantFailing(t, list, "", 10*time.Minute)
				})
			}
		})
	}
}

func TestIdleWatchCostsLittleAndOutlastsARestart(t *testing.T) {
	for hasBookmarks, mostWatches := range map[bool]int32{false: 62, true: 15} {
		synctest.Test(t, func(t *testing.T) {
			s := &watchServer{hasBookmarks: hasBookmarks}
			list := s.follow(t, "Pod")
			wantFailing(t, list, "", time.Hour)
			t.Logf("bookmarks %t: %d watches", hasBookmarks, s.watches.Load())
			if s.lists.Load() != 1 || s.watches.Load() > mostWatches {
				t.Errorf("%d lists and %d watches in an hour, want 1 and at most %d", s.lists.Load(), s.watches.Load(), mostWatches)
			}
			s.fault.Store(&watchFault{refusal: syscall.ECONNREFUSED})
			wantFailing(t, list, "", 20*time.Second)
			s.fault.Store(nil)
			wantFailing(t, list, "", 5*time.Minute)
		})
	}
}

func TestErrorEndsSoonAfterTheServerIsBack(t *testing.T) {
	for _, answer := range []*watchFault{nil, {refusal: apierrors.NewResourceExpired("too old")}} {
		for _, outage := range []time.Duration{52 * time.Second, 100 * time.Second, time.Hour} {
			synctest.Test(t, func(t *testing.T) {
				s := &watchServer{}
				list := s.follow(t, "Pod")
				time.Sleep(time.Minute)
				s.fault.Store(&watchFault{refusal: syscall.ECONNREFUSED})
				time.Sleep(outage)
				s.fault.Store(answer)
				time.Sleep(7 * time.Second)
				if left := list.States().InError(); len(left) > 0 {
					t.Errorf("after an outage of %v: %v", outage, left)
				}
			})
		}
	}
}

func TestOptionalKindCountsOnceItWasRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		forbidden := &watchFault{refusal: apierrors.NewForbidden(corev1.Resource("grants"), "", errors.New("no role"))}
		s := &watchServer{}
		s.fault.Store(forbidden)
		list := s.follow(t, "NetworkGrant")
		wantFailing(t, list, "", 5*time.Minute)
		s.fault.Store(nil)
		wantFailing(t, list, "", 5*time.Minute)
		s.fault.Store(forbidden)
		time.Sleep(90 * time.Second)
		wantFailing(t, list, "no role", time.Minute)
	})
}
